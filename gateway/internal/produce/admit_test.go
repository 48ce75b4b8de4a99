package produce

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestABatchNeedsTheRightToWrite(t *testing.T) {
	acls, err := authorizer.NewOfCluster(map[string]string{"authorizer.class.name": authorizer.StandardAuthorizer}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	z := acls.In(metadata.Empty("id"))
	alice := authorizer.Client{Client: audit.Client{Principal: "User:alice", Host: "/10.0.0.1"}, On: api.Broker}
	orders := acl.Pattern{Type: acl.Topic, Name: "orders", PatternType: acl.Literal}
	for granted, want := range map[acl.Operation]errcode.Code{acl.Write: errcode.None, acl.Read: errcode.TopicAuthorizationFailed} {
		right := acl.Binding{Pattern: orders, Principal: alice.Principal, Host: "*", Operation: granted, Permission: acl.Allow}
		delta, err := metadata.Empty("c").Apply(0, 1, right.Record(uuid.Random()))
		if err != nil {
			t.Fatal(err)
		}
		access := z.Begin(delta.Image(), api.Lookup(int16(kmsg.Produce)), alice)
		p := &produce{r: &inbound.Request{Access: access}, topics: []produceTopic{{name: orders.Name}}}
		if got, _ := p.refusal(delta.Image(), &producePart{}); got != want {
			t.Errorf("with the right %s: got %s, want %s", granted, got.Name(), want.Name())
		}
	}
}
