package console

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// changes returns the audit log's lines about changes that have all of some texts.
func (c *consoleServer) changes(texts ...string) (found []string) {
	for line := range strings.Lines(c.Log()) {
		if !slices.ContainsFunc(append(texts, "msg=change logger=audit"), func(text string) bool { return !strings.Contains(line, text) }) {
			found = append(found, line)
		}
	}
	return found
}

func (c *consoleServer) wantChange(texts ...string) {
	c.t.Helper()
	if found := c.changes(texts...); len(found) != 1 {
		c.t.Errorf("got %d changes with %q, want one among\n%s", len(found), texts, strings.Join(c.changes(), ""))
	}
}

// callRegistry returns the status of a request to the schema registry.
func callRegistry(t *testing.T, url, method, body string, authorize func(*http.Request)) int {
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	req.Close = true
	authorize(req)
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestEveryWayOfChangingIsAudited(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	registry := "http://" + testkit.FreeAddress(t)
	ctx := t.Context()
	c := startSecure(t, l, nil, properties{
		"schema.registry.listeners": registry, "connections.max.reauth.ms": "0", "tenant.listener.names": "SSL",
	})
	const alice = "principal=User:alice host=127.0.0.1 "
	login := kgo.SASL(scram.Auth{User: testkit.User, Pass: testkit.Password}.AsSha512Mechanism())
	client := connect(t, l.SASL, kgo.DialTLSConfig(l.TLS()), login, kgo.ClientID("ops"), kgo.AllowAutoTopicCreation())
	admin := kadm.NewClient(client)
	must := func(_ any, err error) { t.Helper(); check(t, err) }

	c.wantChange("api=AlterUserScramCredentials what.user=bob what.set=SCRAM-SHA-256 result=OK")
	must(admin.ValidateCreateTopics(ctx, 1, 1, nil, "orders"))
	must(admin.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("7000000")}, "orders"))
	c.wantChange(alice + `api=CreateTopics what.topic=orders what.partitions=1 what.replication_factor=1 ` +
		`what.configs="retention.ms=7000000" ` +
		"result=OK client_id=ops listener=SASL")
	check(t, client.ProduceSync(ctx, &kgo.Record{Topic: "automatic"}).FirstErr())
	wait.For(t, "the line about an automatic topic", func() bool {
		return c.changes(alice, "what.topic=automatic", "result=OK", "via=Metadata") != nil
	})
	must(admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:bob").AllowHosts().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpRead)))
	c.wantChange(alice+"api=CreateAcls", "what.resource=orders", "what.principal=User:bob", "what.operation=READ", "result=OK")
	must(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("bob")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5e7}},
	}}))
	c.wantChange(alice, `what.entity="user=bob" what.name=producer_byte_rate what.value=50000000`, "result=OK")

	member := c.NewClient(kgo.ConsumerGroup("running"), kgo.ConsumeTopics("automatic"))
	check(t, member.CommitRecords(ctx, member.PollRecords(ctx, 1).Records()...))
	if got := c.changes("what.group=running"); got != nil {
		t.Errorf("got %q, want no change for a member's commit", got)
	}
	c.Commit("stopped", "orders", 0)
	c.wantChange("api=OffsetCommit what.group=stopped what.topic=orders what.partition=0 what.offset=0 result=OK")

	bob := connect(t, l.SASL, kgo.DialTLSConfig(l.TLS()), kgo.SASL(scram.Auth{User: "bob", Pass: "bob"}.AsSha256Mechanism()))
	must(kadm.NewClient(bob).DeleteTopics(ctx, "orders"))
	c.wantChange("principal=User:bob", "api=DeleteTopics what.topic=orders result=TOPIC_AUTHORIZATION_FAILED")

	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: 2}}, TimeoutMillis: 30_000}
	must(connect(t, l.Controller, kgo.DialTLSConfig(l.TLS()), login).SeedBrokers()[0].Request(context.WithoutCancel(ctx), grow))
	c.wantChange(alice+"api=CreatePartitions what.topic=orders what.partitions=2 result=OK", "listener=CONTROLLER")

	v := visit(t, c.url, l.TLS())
	v.post("/login", "user", testkit.User, "password", testkit.Password).want(200)
	v.post("/topics/orders/delete", "confirm", "orders").want(200, "Deleted topic")
	c.wantChange(alice + "api=DeleteTopics what.topic=orders result=OK client_id=chancery-console")
	c.wantChange(alice+`api=Console what.request="POST /topics/orders/delete"`, "result=OK")

	for _, user := range [][2]string{{"bob", "bob"}, {testkit.User, testkit.Password}, {testkit.User, testkit.Password}} {
		callRegistry(t, registry+"/subjects/a-value/versions", "POST", `{"schema":"\"int\""}`,
			func(r *http.Request) { r.SetBasicAuth(user[0], user[1]) })
	}
	c.wantChange("principal=User:bob", `what.request="POST /subjects/a-value/versions" result=HTTP_403`)
	c.wantChange(alice+"api=SchemaRegistry", "POST /subjects/a-value/versions", "registered id 1", "result=OK")
	c.wantChange(alice, "created the topic _schemas")

	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/check-create?max.topics=7").want(200)
	if got := c.changes("/tenants/acme/"); got != nil {
		t.Errorf("got %q, want no change for a dry run", got)
	}
	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/create?listeners=SSL&super.users=User:alice").want(200)
	c.wantChange(`host=127.0.0.1 api=AdminPort what.request="POST /tenants/acme/create" ` +
		`what.name=super.users what.value=User:alice result=OK`)
	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/alter?password=" + testkit.Password).want(400)
	c.wantChange(`what.request="POST /tenants/acme/alter" result=HTTP_400`)
	must(kadm.NewClient(connect(t, l.MutualTLS, kgo.DialTLSConfig(l.TLS()))).CreateTopic(ctx, 1, 1, nil, "own"))
	c.wantChange("-alice host=127.0.0.1 api=CreateTopics what.topic=_t", "-own ", "result=OK", "tenant=acme")
	must(connect(t, l.MutualTLS, kgo.DialTLSConfig(l.TLS())).SeedBrokers()[0].Request(ctx, &kmsg.AlterConfigsRequest{
		Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}},
	}))
	callRegistry(t, "http://"+c.Admin+"/debug/pprof/cmdline", "GET", "", func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") })
	for _, denial := range []string{`api=AlterConfigs reason="Only the configs of`, `api=AdminPort request="GET /debug/pprof/cmdline" reason=`} {
		wait.For(t, "the denial "+denial, func() bool { return strings.Contains(c.Log(), denial) })
	}
	if strings.Contains(c.Log(), testkit.Password) {
		t.Error("the log has a password")
	}
}
