package console

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestADeletedTopicLendsNoFigures(t *testing.T) {
	slots.Parallel(t)
	c := startWithHistory(t)
	v := visit(t, c.url, nil)
	size := regexp.MustCompile(`(\d+ B) in 1 segment`).FindStringSubmatch(v.get("/tiering").text)[1]
	c.Run("topics delete archive")
	v.await("/tiering", "1 segment to delete")
	v.get("/tiering").want(200, "archive deleted topic being deleted", "Tiered topics 0", "Remote "+size+" with "+size+" to delete", "!up to date")

	c.CreateTopic("archive", 2, 1)
	v.get("/topics/archive").want(200, "!In the remote tier")
	v.get("/tiering").want(200, "Tiered topics 0", "!7 days")

	c.Run("configs set topic archive remote.storage.enable=true retention.ms=-1 local.retention.ms=1000")
	c.Client.PurgeTopicsFromClient("archive") // It knows the former id.
	c.Produce("archive", &kgo.Record{Value: []byte("a longer one"), Timestamp: time.Now().AddDate(0, 0, -100)})
	v.await("/tiering/archive", "100 days")
	v.get("/tiering").want(200, "Tiered topics 1", "archive deleted topic")
	if got := v.get("/tiering/archive"); strings.Count(got.body, "<tr>") != 3 {
		t.Errorf("got %s, want a row for each of two partitions", got.text)
	}
	deletedLinks := regexp.MustCompile(`/tiering/archive\?deleted=[^"]*`)
	first := html.UnescapeString(deletedLinks.FindString(v.get("/tiering").body))
	v.get(first).want(200, "deleted topic", size, "!Go to the topic")
	v.get("/topics").want(200, " B remote", "!"+size+" remote")
	if out := c.Run("tiering status"); !strings.Contains(out, "the topic is deleted, and the store still has "+size) {
		t.Errorf("tiering status has printed %q, want the deleted topic's %s", out, size)
	}

	c.Run("topics delete archive")
	v.await("/tiering", "Tiered topics 0")
	if got := v.get(first).want(200, size); strings.Count(got.body, "<tr>") != 2 {
		t.Errorf("got %s, want only the partition of the topic that was deleted first", got.text)
	}
}

func TestAGroupLeadsToTheTransactionThatItWaitsFor(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	v := visit(t, c.url, nil)
	c.topic("t", 1, kgo.StringRecord("a"))
	c.topic("other", 1)
	c.begin("t", "ledger", "a", 0)
	c.begin("other", "bystander", "a", 0)
	c.Produce("t", kgo.StringRecord("b"), kgo.StringRecord("c"))
	c.Commit("billing", "t", 2)
	const named = `The transaction of "ledger" has been open in t:0 from offset 1`
	v.await("/topics/t", named)
	v.get("/groups").want(200, "waits for a transaction")
	link := regexp.MustCompile(`/transactions\?[^"]*`).FindString(v.get("/groups/billing").want(200, named, "2 held back", "!Behind 0 s").body)
	v.get(link).want(200, "ledger Ongoing", "!bystander")
	v.get("/transactions?q=other").want(200, "bystander Ongoing", "!ledger")
	for _, command := range []string{"groups describe billing", "topics describe t"} {
		if out := c.Shell().Run("chancery " + command); !strings.Contains(out, named) {
			t.Errorf("%s has printed %q, want %q", command, out, named)
		}
	}
}

func TestPagesSayWhoseValuesTheyShow(t *testing.T) {
	slots.Parallel(t)
	own := "http://" + testkit.FreeAddress(t)
	c := start(t, properties{
		"listeners": "PLAINTEXT://" + testkit.FreeAddress(t) + ",ACME://" + testkit.FreeAddress(t), "tenant.listener.names": "ACME",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"console.listeners":              "http://" + testkit.FreeAddress(t) + "," + own, "console.listener.names": "PLAINTEXT,ACME",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	})
	v := visit(t, c.url, nil)
	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/create?listeners=ACME&super.users=User:ANONYMOUS").want(200)

	v.get("/settings?all=on&q=sasl.enabled.mechanisms").want(200, "GSSAPI", "on the storage nodes, not on gateway", "!Edit")
	v.get("/settings?all=on&q=log.retention.bytes").want(200, "Edit")
	v.get("/tenants").want(200, "traffic of the last minute")

	for _, prefix := range []string{"", "@acme/"} {
		for user, topic := range map[string]string{"shop": "carts", "shop2": "stock", "*": "news"} {
			v.post("/acls/edit", "principal", prefix+user, "permission", "allow", "resource", "topic", "pattern", "literal",
				"name", prefix+topic, "operation", "read").want(200, "Added")
		}
		v.post("/users/new", "name", prefix+"shop", "password", "a long secret", "again", "a long secret").want(200)
	}
	links := regexp.MustCompile(`/acls\?[^"]*`).FindAllString(v.get("/users").body, -1)
	if len(links) != 2 {
		t.Fatalf("got the links %q, want one for each of two users", links)
	}
	v.get(links[0]).want(200, "2 ACLs", "User:@acme/shop allow read topic carts", "User:@acme/* allow read topic news", "!stock")
	v.get(links[1]).want(200, "2 ACLs", "topic carts", "topic news", "!stock")

	c.Run("tenants suspend acme --read-only")
	visit(t, own, nil).await("/", "The tenant is read-only")
	v.get("/").want(200, "!The tenant is read-only")
}
