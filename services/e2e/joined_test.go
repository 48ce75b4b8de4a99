package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startJoined returns a cluster of three storage nodes, each of which runs the gateway with its number.
func startJoined(t *testing.T) *testkit.Playground {
	properties := testkit.QuickFencing()
	properties["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "1000"
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 3, Controllers: 1, Coordinators: 1, Properties: properties})
	for number := 1; number <= 3; number++ {
		_, gateway := joinedNames(number)
		p.Restart(p.Join(number))
		p.AwaitReady(gateway)
	}
	return p
}

func joinedNames(number int) (node, gateway string) {
	return fmt.Sprint("storage-", number), fmt.Sprint("gateway-", number)
}

// TestFaultsOfJoinedMachines checks the guarantees of TestFaultsInCI while processes with a storage node and a gateway are struck.
func TestFaultsOfJoinedMachines(t *testing.T) {
	slots.Parallel(t)
	p := startJoined(t)
	l := startLoad(t, p, "joined", loadOptions{perSecond: 100, plain: true, tail: true})
	w := startTransactions(t, p, transactionVersions()["version 2"])
	faults := []struct {
		name         string
		strike, mend func(string)
	}{{"kill", p.Kill, p.Start}, {"pause", p.Pause, p.Resume}, {"stop", p.Stop, p.Start}}
	seed := testkit.NumberFromEnv(t, "CHANCERY_E2E_SEED", 1)
	for round, fault := range faults {
		node, gateway := joinedNames((seed+round)%3 + 1)
		fault.strike(node)
		l.awaitProgress("the " + fault.name + " of " + node)
		w.awaitProgress("the " + fault.name + " of " + node)
		fault.mend(node)
		p.AwaitReady(node)
		p.AwaitReady(gateway)
		for _, topic := range []string{l.topic, "ledger", "output"} {
			testkit.AwaitInSync(t, l.adm, topic)
		}
	}
	w.finish()
	l.finish(p.Bootstrap)
}

func TestAJoinedGatewayServesWhileItsNodeCannotStartInCI(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1})
	node, gateway := joinedNames(1)
	p.Join(1)
	data := filepath.Join(p.Dir(), node, "data")
	testkit.Must(t, os.Rename(data, data+"-away"))
	testkit.Must(t, os.WriteFile(data, nil, 0o600))
	p.Start(node)
	p.AwaitReady(gateway)
	c := testkit.Connect(t, p.Bootstrap)
	wait.For(t, "the gateway's admin port to name the node", func() bool {
		page, err := http.Get("http://" + p.Process(gateway).Addresses["admin"] + "/readyz")
		testkit.Must(t, err)
		defer page.Body.Close()
		text, err := io.ReadAll(page.Body)
		return err == nil && strings.Contains(string(text), "the storaged of this process cannot start")
	})
	c.CreateTopic("elsewhere", 1, 1)
	c.Run("produce elsewhere hello")

	testkit.Must(t, os.Remove(data))
	testkit.Must(t, os.Rename(data+"-away", data))
	p.AwaitReady(node)
	c.CreateTopic("both", 2, 1)
	c.Run("produce both:0 first")
	c.Run("produce both:1 second")
	if got := c.Run("consume both -n 2 -o value"); got != "first\nsecond\n" && got != "second\nfirst\n" {
		t.Errorf("got %q, want both records", got)
	}
	p.Stop(node)
	if p.HasFailed(node) {
		t.Error("the process has not ended in order")
	}
}
