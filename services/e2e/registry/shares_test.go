package registry

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// The cluster has no authorizer, and both tenants have a schema with the id 1.
func TestASharedTopicIsReadWithItsOwnersSchemas(t *testing.T) {
	slots.Parallel(t)
	kafka := []string{testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)}
	web := []string{testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)}
	c := start(t, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s,GLOBEX://%s", kafka[0], kafka[1], kafka[2]),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT", "tenant.listener.names": "ACME,GLOBEX",
		"schema.registry.listeners": strings.Join(web, ","), "schema.registry.listener.names": "PLAINTEXT,ACME,GLOBEX",
	})
	c.connectTo(kafka[0])
	acme := api{t: t, url: "http://" + web[1]}
	globex := api{t: t, url: "http://" + web[2]}
	file := filepath.Join(t.TempDir(), "platform.yaml")
	must(t, os.WriteFile(file, []byte(`
tenants:
  acme: {listeners: ACME}
  globex: {listeners: GLOBEX}
topics:
  "@acme/orders": {partitions: 1}
shares:
  globex/incoming: {topic: "@acme/orders"}
`), 0o600))
	c.Run("apply --execute -f " + file)
	acme.importAs(1, "orders-value", "of_acme")
	globex.importAs(1, "own-value", "of_globex")
	c.Run(`produce @acme/orders --value-schema orders-value '{"of_acme":7}'`)

	c.shows("chancery export", "globex/incoming:", `"@acme/orders"`)
	c.shows("chancery tenants shares", "@acme/orders globex incoming")
	c.shows("chancery tenants shares -b "+kafka[1], "orders globex")
	c.shows("chancery consume incoming -o value -b "+kafka[2], `{"of_acme":7}`)
	c.shows("chancery topics describe incoming -b "+kafka[2], "incoming")
	if got := c.Run("export -b " + kafka[2]); strings.Contains(got, "incoming") {
		t.Errorf("the reader's export is %s, want it without the shared topic", got)
	}
	globex.want("GET /shared/incoming/schemas/ids/1", "", "of_acme")
	globex.want("GET /schemas/ids/1", "", "of_globex")
	if err := produce(t, connect(t, kafka[2]), "incoming", framed(1)); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the reader produces: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}

	c.Run("topics create letters -b " + kafka[2])
	letter := &kgo.Record{
		Topic: "letters", Value: []byte{0, 0, 0, 0, 1, 14}, Headers: []kgo.RecordHeader{{Key: "__dlq.errors.topic", Value: []byte("incoming")}},
	}
	must(t, connect(t, kafka[2]).ProduceSync(t.Context(), letter).FirstErr())
	c.shows("chancery consume letters -o value -b "+kafka[2], `{"of_acme":7}`)
	c.shows("chancery topics copy incoming letters -b "+kafka[2], "the schema id 1, which means another schema", "/shared/incoming")
	c.shows("chancery tenants delete acme --delete-topics --dry-run", "it is shared with 1 tenant")

	c.Run("tenants unshare @acme/orders --with globex --dry-run")
	globex.want("GET /shared/incoming/subjects", "", "orders-value")
	c.Run("tenants unshare @acme/orders --with globex")
	globex.want("GET /shared/incoming/schemas/ids/1", "", "No topic is shared")
	c.Run("tenants share @acme/orders --with globex --accept-schema-collisions")
	globex.want("GET /shared/orders/schemas/ids/1", "", "of_acme")
}
