package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// mirror links the cluster to a new one with the topic payments, and returns that one.
func (c *consoleServer) mirror() *consoleServer {
	source := start(c.t)
	source.topic("payments", 2, kgo.StringRecord("a"))
	line := fmt.Sprintf("chancery links create old --topics 'payments|<b>' --source %s && chancery mirrors list payments --wait -o name", source.Bootstrap)
	if out := testkit.NewShell(c.t, c.Bootstrap).Run(line); !strings.HasSuffix(out, "\npayments\n") {
		c.t.Fatal(out)
	}
	return source
}

func TestMirrors(t *testing.T) {
	slots.Parallel(t)
	c := start(t, properties{"mirroring.sync.interval.ms": "100"})
	v := visit(t, c.url, nil)
	v.get("/mirrors").want(200, "No mirrors")
	source := c.mirror()
	v.get("/mirrors").want(200, "payments old mirroring 2", "Link old", "connected", "payments|<b>", source.Bootstrap)
	v.get("/mirrors/other").want(404, "not a mirror")
	v.post("/topics/payments/send", "value", "x").want(422, "read-only mirror of link old")
	v.post("/topics/payments/send").want(422, "read-only mirror of link old", "!Send anyway")

	pause := v.get("/mirrors/payments").form()
	stale := v.get("/mirrors/payments").form()
	v.send(pause).want(200, "is paused", "Resume")
	v.send(stale).want(200, "Nothing was changed")
	check(t, source.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}, &kgo.Record{Topic: "payments"}).FirstErr())
	wait.For(t, "the lag", func() bool { return strings.Contains(v.get("/mirrors/payments").text, "Lag 2 Behind") })
	resume := v.get("/mirrors/payments").form()
	v.send(resume).want(200, "has resumed", "Pause", "chancery mirrors promote -- payments")
	v.send(resume).want(200, sentAlready)
	v.send(pause).want(200, sentAlready)
	v.get("/mirrors/payments").want(200, "Status mirroring")
	v.post("/mirrors/absent/pause").want(404)
	v.post("/mirrors/absent/resume").want(404)

	_, err := source.AdminClient.DeleteTopic(t.Context(), "payments")
	check(t, err)
	wait.For(t, "the stop", func() bool { return strings.Contains(v.get("/mirrors").text, "payments old stopped") })
	v.get("/mirrors/payments").want(200, "deleted: The source no longer has the topic.", "Time left –", "chancery mirrors failover payments", "!resync")

	source.topic("refunds", 1)
	testkit.CreateTenant(t, c.Admin, "acme")
	c.Run("links create move --topics refunds --tenant acme --source " + source.Bootstrap)
	wait.For(t, "the tenant's mirror", func() bool { return strings.Contains(v.get("/mirrors").text, "@acme/refunds move") })
	v.get("/").want(200, "2 partitions no longer mirrored")
}
