package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestTieringInstancesWithDifferentStores(t *testing.T) {
	slots.Parallel(t)
	store := t.TempDir()
	other := t.TempDir()
	keys := filepath.Join(t.TempDir(), "keys")
	testkit.Must(t, os.WriteFile(keys, []byte(strings.Repeat("A", 43)+"=\n"), 0o600))
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 2, Zones: 2, Properties: map[string]string{
			"remote.log.storage.system.enable": "true", "rsm.config.dir.path": store, "rsm.config.prefix": "old",
			"recovery.points.enable": "true", "recovery.points.key.file": keys, "recovery.points.interval.ms": "300",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "2",
		},
	})
	prints := printsEventually(t, p)
	c := testkit.Connect(t, p.Bootstrap)
	// Each zone has one of the topic's partitions, so the writer of the points hands one to the other instance.
	restores := func(topic string, times int) {
		t.Helper()
		c.CreateTopic(topic, 2, 1)
		prints(fmt.Sprintf("produce %s:0 a && chancery produce %[1]s:1 b", topic), "")
		prints("topics restore "+topic+" --as copy", `(?m)^0 .* 1\n1 .* 1$`)
		for i := range times { // The new topic's id decides which instance fills it.
			prints(fmt.Sprintf("topics restore %s --as %[1]s%d --execute", topic, i), "")
			prints(fmt.Sprintf("consume %s%d -o value", topic, i), `^(a\nb|b\na)\n$`)
		}
	}
	wait.For(t, "the first point", func() bool {
		points, _ := filepath.Glob(store + "/old/recovery/*/points/*")
		return len(points) > 0
	})

	p.RestartWith("tiering-2", "rsm.config.prefix=new")
	restores("orders", 4)

	p.RestartWith("tiering-2", "rsm.config.dir.path="+other)
	prints("diagnose", `tiering instance 2: the object store is not the cluster's`)
	prints("diagnose", `Others do the work`)
	restores("invoices", 1)
	if written, _ := filepath.Glob(other + "/*"); len(written) > 0 {
		t.Errorf("the other store has %q, want nothing", written)
	}
}
