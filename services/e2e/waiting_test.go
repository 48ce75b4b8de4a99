package e2e_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestRestartWaitsForReplicas(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Properties: map[string]string{"shutdown.timeout.ms": "3600000"}})
	l := startLoad(t, o.Playground, "restarted")
	o.Stop("storage-3")
	l.awaitProgress("the stop")
	// A floor above the disk's size keeps the node from catching up.
	o.SetProperty(o.Process("storage-3"), "log.dir.min.free.bytes", fmt.Sprint(int64(math.MaxInt64)))
	o.Restart("storage-3")
	testkit.AwaitProbe(t, o.AdminOf("storage-3")+"/readyz/replicas", "503 6 replicas are not in sync")
	testkit.AwaitProbe(t, o.AdminOf("storage-2")+"/readyz/replicas", "200 ok")

	if err := syscall.Kill(o.Process("storage-2").PID, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	o.Says("storage-2", "until storage nodes [3] are in sync")
	l.awaitProgress("SIGTERM to a node that is needed")
	if _, err := l.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.dir.min.free.bytes", Value: new("-1")}}); err != nil {
		t.Fatal(err)
	}
	testkit.AwaitProbe(t, o.AdminOf("storage-3")+"/readyz/replicas", "200 ok")
	wait.Within(testkit.RecoveryContext(t), t, "storage-2 to exit", func() (bool, error) { return o.Process("storage-2").PID == 0, nil })
	l.finish(o.Bootstrap)
}

// Sessions last an hour here, so only the lock on its directory can give a killed node its id back.
func TestKilledNodeTakesItsIDBack(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs the kernel's boot id")
	}
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 4, Controllers: 1, Properties: map[string]string{"broker.session.timeout.ms": "3600000"}})
	o.Stop("storage-4")
	if err := errors.Join(os.RemoveAll(o.DataOf("storage-4")), os.Mkdir(o.DataOf("storage-4"), 0o700),
		os.Link(o.DataOf("storage-1")+"/meta.properties", o.DataOf("storage-4")+"/meta.properties")); err != nil {
		t.Fatal(err)
	}
	o.Run("gateway-1", "chancery nodes unregister 4 -b gateway:9092")
	l := startLoad(t, o.Playground, "killed")
	for _, names := range [][]string{{"storage-1"}, {"storage-1", "storage-2", "storage-3"}} {
		for _, name := range names {
			o.Kill(name)
		}
		for _, name := range names {
			o.Start(name)
		}
		for _, name := range names {
			o.AwaitReady(name)
		}
		testkit.AwaitInSync(t, l.adm, l.topic)
		l.awaitProgress("the restart")
	}
	// A clone of the disk has the same directory id, but not the same lock.
	o.SetProperty(o.Process("storage-4"), "node.id", "1")
	o.Start("storage-4")
	o.Says("storage-4", "node.id 1 is in use")
	l.finish(o.Bootstrap)
}

func TestProcessesSayWhatTheyWaitFor(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 4, Controllers: 1, Coordinators: 2})
	closed := testkit.FreeAddress(t)
	o.UnsetProperty(o.Process("gateway-4"), "node.id")
	cases := []struct{ name, key, value, want string }{
		{"storage-2", "node.id", "1", "node.id 1 is in use by the storage node at " + o.Process("storage-1").Addresses["grpc"]},
		{"coordinator-2", "node.id", "1", "node.id 1 is in use by the coordinator at " + o.Process("coordinator-1").Addresses["grpc"]},
		{"gateway-2", "advertised.listeners", "PLAINTEXT://" + closed, closed + ", which this gateway cannot reach"},
		{"gateway-3", "controller.quorum.bootstrap.servers", closed, "is available: " + closed},
		{"gateway-4", "controller.quorum.bootstrap.servers", closed, "is available: " + closed},
	}
	for _, c := range cases {
		o.Destroy(c.name)
		o.SetProperty(o.Process(c.name), c.key, c.value)
		o.Start(c.name)
	}
	for _, c := range cases {
		o.Says(c.name, c.want)
	}
}
