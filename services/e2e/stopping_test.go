package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// The delay and the lock outlast the test, so only the gateway's death can free the job.
func TestAStoppingGatewayIsListedAndItsDeathFreesItsJobs(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true,
		Properties: quickShares(map[string]string{"group.share.max.record.lock.duration.ms": "3600000"}),
	})
	p.RestartWith("gateway-1", "shutdown.delay.ms=3600000")
	stopping := p.Bootstrap[:1]
	staying := p.Bootstrap[1:]
	adm := testkit.AdminOf(t, staying)
	testkit.CreateTopic(t.Context(), t, adm, "jobs", 1, 1)
	configureGroup(t, staying, "workers", "share.delivery.count.limit=2", "share.record.lock.duration.ms=3600000")
	resetShareGroup(t, adm, "workers", "jobs", 0)
	testkit.Must(t, testkit.ClientOf(t, staying).ProduceSync(t.Context(), &kgo.Record{Topic: "jobs"}).FirstErr())
	first := openShareSession(t, staying, "workers", "first", "jobs")
	first.acquires(1, "0#1 ")
	first.client.Close()
	openShareSession(t, stopping, "workers", "busy", "jobs").acquires(1, "0#2 ")

	awaitList := func(pattern string) {
		awaitWithin(t, "a list like "+pattern, func(context.Context) (bool, error) {
			got := testkit.NewShell(t, staying[0]).Run("chancery gateways list")
			return regexp.MustCompile(pattern).MatchString(got), fmt.Errorf("got %s", got)
		})
	}
	gateway := p.Process("gateway-1")
	testkit.Must(t, syscall.Kill(gateway.PID, syscall.SIGTERM))
	awaitList(` stopping +[1-9].*\n.* running `)
	for query, want := range map[string]int{"": http.StatusServiceUnavailable, "?stopping=404": http.StatusNotFound} {
		resp, err := http.Get("http://" + gateway.Addresses["admin"] + "/readyz" + query)
		testkit.Must(t, err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("/readyz%s: got %s, want %d", query, resp.Status, want)
		}
	}
	brokers, err := adm.ListBrokers(t.Context())
	testkit.Must(t, err)
	for _, b := range brokers {
		if fmt.Sprint(b.Host, ":", b.Port) == stopping[0] {
			t.Errorf("got node %d at the stopping gateway's address, want it at the other's", b.NodeID)
		}
	}

	p.Kill("gateway-1")
	openShareSession(t, staying, "workers", "idle", "jobs").acquires(1, "0#2 ")
	awaitList(`^[^\n]*\n[^\n]* running [^\n]*\n?$`)
}
