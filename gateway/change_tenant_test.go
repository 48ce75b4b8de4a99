package gateway_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestChangingTenantsNeedsACLsOrTheSameHost(t *testing.T) {
	t.Parallel()
	const (
		sources, keystore = "proxy.protocol.sources", "cluster.ssl.keystore.location"
		// A PROXY header for a client at 192.0.2.1.
		remote = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xc0\x00\x02\x01\x7f\x00\x00\x01\x00\x01\x00\x02"
		// validate_only is rejected after the caller has been accepted.
		accepted, refused = errcode.InvalidRequest, errcode.ClusterAuthorizationFailed
	)
	for name, c := range map[string]struct {
		properties map[string]string
		want       errcode.Code
	}{
		"local":                {nil, accepted},
		"local, TLS required":  {map[string]string{keystore: "gateway.pem"}, refused},
		"local, TLS preferred": {map[string]string{keystore: "gateway.pem", "cluster.ssl.mode": "prefer"}, accepted},
		"remote":               {map[string]string{sources: "127.0.0.0/8"}, refused},
		"remote super user": {map[string]string{
			sources: "127.0.0.0/8", "authorizer.class.name": authorizer.StandardAuthorizer, "super.users": "User:ANONYMOUS",
		}, accepted},
	} {
		k := dial(t, serve(t, fake.NewCluster(1), c.properties))
		if c.properties[sources] != "" {
			k.write([]byte(remote))
		}
		resp := ask[*kmsg.IncrementalAlterConfigsResponse](k, &kmsg.IncrementalAlterConfigsRequest{
			ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 127, ResourceName: "acme"}},
		})
		wantCode(t, name, resp.Resources[0].ErrorCode, c.want)
	}
}
