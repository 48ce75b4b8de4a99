package soak

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// drainedNode is the last storage node. It shares its zone with the first, which takes its replicas.
	drainedNode = 4
	// drainEvery is in rounds. It has no factor in common with restarts, so that moves meet the restart of each process.
	drainEvery = 7
)

// unbalance gives the balancer work just before a round's restart. It drains a node, and a round later lets it stay, so that the
// balancer fills it again.
func (l *load) unbalance(round int, streams []*stream) {
	switch round % drainEvery {
	case 0:
		l.awaitDrainedNode("to have replicas", streams, func(replicas int) bool { return replicas > 0 })
		l.run(fmt.Sprint("nodes drain --execute --no-wait ", drainedNode))
	case 1:
		l.awaitDrainedNode("to be empty", streams, func(replicas int) bool { return replicas == 0 })
		l.run(fmt.Sprint("nodes undrain ", drainedNode))
	}
}

func (l *load) awaitDrainedNode(what string, streams []*stream, met func(replicas int) bool) {
	wait.Until(l.t, fmt.Sprintf("node %d %s", drainedNode, what), func() error {
		metadata, err := l.admin.Metadata(l.t.Context(), topicsOf(streams)...)
		if err != nil {
			return err
		}
		replicas := 0
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if slices.Contains(p.Replicas, drainedNode) {
				replicas++
			}
		})
		if !met(replicas) {
			return fmt.Errorf("it has %d replicas; %s", replicas, l.shell.Run("chancery balancer status"))
		}
		return nil
	})
}

// counters show that a feature is at work. Clients cannot tell: the relay, for one, sends records directly when it fails.
var counters = []string{
	"remote_fetch_bytes_total",
	`chancery_tiering_relay_requests_total{op="put"}`,
	`chancery_gateway_relay_bytes_total{outcome="stored"}`,
	"chancery_storage_relay_bytes_total",
	"chancery_mirroring_bytes_total",
	`chancery_storage_move_bytes_total{direction="in"}`,
}

// work adds up how far the counters grow in the second half of the run, so that a feature that stops after a restart is noticed.
type work struct {
	// last has the previous metrics by process id, because a restart begins at zero.
	last  map[int]map[string]float64
	grown map[string]float64
}

func newWork() *work { return &work{map[int]map[string]float64{}, map[string]float64{}} }

func (w *work) add(p testkit.Process, metrics map[string]float64, secondHalf bool) {
	if secondHalf {
		for _, name := range counters {
			w.grown[name] += metrics[name] - w.last[p.PID][name]
		}
	}
	w.last[p.PID] = metrics
}

func (w *work) check(t *testing.T) {
	for _, name := range counters {
		t.Logf("%s grew by %.0f in the second half", name, w.grown[name])
		if w.grown[name] <= 0 {
			t.Errorf("%s: got no growth in the second half of the run, want some", name)
		}
	}
}
