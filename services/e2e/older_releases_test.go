package e2e_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/renameio/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// installation is the path from which a playground's processes start. Running processes do not notice a change.
type installation struct {
	t    *testing.T
	path string
}

// laterKeys are those that a playground sets by itself, and that the first releases refuse.
var laterKeys = []string{"console.listeners", "schema.registry.listeners", "broker.ports"}

// startScript takes a binary, and a pattern of the keys that it must not see.
const startScript = `#!/bin/sh
program=%q
[ "$2" = --config ] || exec "$program" "$@"
grep -Ev '^(%s)=' "$3" > "$3.known"
exec "$program" "$1" --config "$3.known"
`

// startInstalled starts a cluster of a release, whose processes take their program from the installation at each start.
func startInstalled(t *testing.T, released string, options testkit.PlaygroundOptions) (*testkit.Operator, installation) {
	installed := installation{t, filepath.Join(t.TempDir(), "chancery")}
	installed.replace(released)
	properties := map[string]string{}
	for _, key := range laterKeys {
		properties[key] = ""
	}
	maps.Copy(properties, options.Properties)
	options.Properties = properties
	options.Binary = installed.path
	return testkit.StartOperator(t, options), installed
}

func (i installation) replace(binary string) {
	// A child that another test forks during the write would keep the script open for writing, and it could then not run.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	testkit.Must(i.t, renameio.WriteFile(i.path, fmt.Appendf(nil, startScript, binary, strings.Join(laterKeys, "|")), 0o700))
}

// The load runs on while the cluster is stopped, so its clients' sequence numbers and group must survive too.
func TestOlderReleaseUpgradesWhileStopped(t *testing.T) {
	testkit.FromEachOlderRelease(t, func(t *testing.T, released string) {
		store := filepath.Join(t.TempDir(), "store")
		o, installed := startInstalled(t, released, testkit.PlaygroundOptions{Tiering: 1, Properties: tiered.WithOneShard(store)})
		tiered.FillHistory(t, o.Bootstrap, "archive")
		l := startLoad(t, o.Playground, "loaded")
		testkit.CreateTopics(t.Context(), t, l.adm, 1, 3, nil, "ledger")
		transact(t, o, "committed", kgo.TryCommit)
		transact(t, o, "aborted", kgo.TryAbort)
		beginTransaction(t, o, "left open")

		for _, p := range slices.Backward(o.Processes()) {
			o.Stop(p.Name)
		}
		installed.replace(testkit.Binary(t))
		o.StartAll()

		l.awaitProgress("the upgrade")
		l.finish(o.Bootstrap)
		transact(t, o, "upgraded", kgo.TryCommit) // Its id ends the open transaction.
		wantLedger(t, o, "committed", "upgraded")
		tiered.ReadFrom(t, o.Bootstrap, "archive", 0, 0, tiered.HoursOfHistory+1)
		checkConverted(t, o, store)
	})
}

func beginTransaction(t *testing.T, o *testkit.Operator, value string) *kgo.Client {
	t.Helper()
	cl := testkit.ClientOf(t, o.Bootstrap, kgo.TransactionalID("bookkeeper"))
	testkit.Must(t, cl.BeginTransaction())
	testkit.Must(t, cl.ProduceSync(testkit.RecoveryContext(t), &kgo.Record{Topic: "ledger", Value: []byte(value)}).FirstErr())
	return cl
}

func transact(t *testing.T, o *testkit.Operator, value string, end kgo.TransactionEndTry) {
	t.Helper()
	testkit.Must(t, beginTransaction(t, o, value).EndTransaction(testkit.RecoveryContext(t), end))
}

func wantLedger(t *testing.T, o *testkit.Operator, want ...string) {
	t.Helper()
	cl := testkit.ClientOf(t, o.Bootstrap, kgo.ConsumeTopics("ledger"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx := testkit.RecoveryContext(t)
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the committed records %q, want %q", got, want)
	}
}

// checkConverted wants index objects also after a release that had none.
func checkConverted(t *testing.T, o *testkit.Operator, store string) {
	tiered.AwaitTrim(t, o.Bootstrap)
	o.Stop("tiering-1")
	o.Restart("tiering-1")
	tiered.ReadFrom(t, o.Bootstrap, "archive", 0, 0, tiered.HoursOfHistory+1)
	if len(tiered.IndexObjects(store)) == 0 {
		t.Error("the converted cluster has no index object")
	}
}

const wayToUpgrade = "upgrade all processes to 1.1 first, or stop the whole cluster"

func TestOlderReleaseIsLeftByNewProcesses(t *testing.T) {
	testkit.FromEachOlderRelease(t, func(t *testing.T, released string) {
		o, installed := startInstalled(t, released, testkit.PlaygroundOptions{Storage: 1})
		installed.replace(testkit.Binary(t))
		for _, name := range []string{"controller-3", "gateway-1", "coordinator-1", "storage-1"} {
			o.Stop(name)
			o.Start(name)
			wait.Within(testkit.RecoveryContext(t), t, name+" to exit", func() (bool, error) { return o.HasFailed(name), nil })
			o.Logs(name, wayToUpgrade)
		}
	})
}

// The controller is upgraded under running processes, which then also start again.
func TestOlderReleaseIsRefusedByANewController(t *testing.T) {
	testkit.FromEachOlderRelease(t, func(t *testing.T, released string) {
		o, installed := startInstalled(t, released, testkit.PlaygroundOptions{Storage: 1, Controllers: 1})
		o.Stop("controller-1")
		installed.replace(testkit.Binary(t))
		o.Restart("controller-1")
		installed.replace(released)
		o.Logs("controller-1", "fencing a storage node of an older release")
		o.Logs("controller-1", wayToUpgrade)
		o.Logs("coordinator-1", wayToUpgrade)

		o.Kill("gateway-1")
		testkit.Must(t, os.Remove(filepath.Join(o.Dir(), "gateway-1", "gateway.log")))
		o.Start("gateway-1")
		o.Logs("gateway-1", wayToUpgrade)
	})
}
