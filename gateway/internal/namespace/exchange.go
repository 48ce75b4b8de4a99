package namespace

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Exchange translates one request and its response.
type Exchange struct {
	tenant   *tenant.Tenant
	image    metadata.Reader
	response step
	// aliases stand in for the topic ids of the request that are not the tenant's; originals is the reverse.
	aliases, originals map[uuid.UUID]uuid.UUID
	refusal            error
}

// Request translates a request in place. After an error, which is for the client, the request must not be used.
func (s *Schema) Request(t *tenant.Tenant, image metadata.Reader, q kmsg.Request) (*Exchange, error) {
	m, ok := s.apis[q.Key()]
	if !ok {
		return nil, errcode.ClusterAuthorizationFailed.Errorf("%s is only for the operator of the cluster.", api.Lookup(q.Key()).Name)
	}
	x := &Exchange{tenant: t, image: image, response: m.response}
	if m.request != nil {
		m.request(x, reflect.ValueOf(q))
	}
	return x, x.refusal
}

// Response returns the tenant's version of a response body. After an error nothing may be sent.
func (x *Exchange) Response(key, version int16, body []byte) ([]byte, error) {
	if x.response == nil {
		return body, nil
	}
	resp := kmsg.ResponseForKey(key)
	resp.SetVersion(version)
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("decoding the %s v%d response for tenant %s: %w", api.Lookup(key).Name, version, x.tenant.Name, err)
	}
	if !x.response(x, reflect.ValueOf(resp)) {
		return nil, fmt.Errorf("the %s v%d response is about something outside tenant %s", api.Lookup(key).Name, version, x.tenant.Name)
	}
	return api.AppendResponse(make([]byte, 0, len(body)), resp), nil
}

func (x *Exchange) refuse(err error) bool {
	x.refusal = err
	return false
}
