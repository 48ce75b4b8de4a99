package main

import (
	"context"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// expectAnswers lets a load run until it has counted some latencies.
func expectAnswers(t *testing.T, to target, w work) {
	if w.prepare != nil {
		testkit.Must(t, w.prepare(t.Context(), to))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	counted := tally{latencies: map[string][]time.Duration{}}
	done := make(chan error, 1)
	counted.counting.Store(true)
	go func() { done <- w.run(ctx, to, &counted) }()
	wait.For(t, w.name+" to be answered", func() bool {
		counted.mu.Lock()
		defer counted.mu.Unlock()
		return len(counted.latencies[""]) >= 50 || len(done) > 0
	})
	cancel()
	if err := <-done; err != nil || counted.requests.Load() == 0 || counted.failures.Load() > 0 {
		t.Errorf("%s: got %d requests, error code %d and %v; want requests without errors",
			w.name, counted.requests.Load(), counted.failureCode.Load(), err)
	}
}

func TestLoadsOfRawFramesAreAnswered(t *testing.T) {
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"share.coordinator.state.topic.num.partitions": "1"}})
	to := target{bootstrap: []string{all.Bootstrap}}
	testkit.Must(t, to.connect())
	defer to.client.Close()
	produce := produceLoad{topic: "t", connections: 2, inFlight: 4, batchBytes: 8 << 10, recordBytes: 100, partitionsPerRequest: 3}
	queue := queueLoad{topic: "q", partitions: 2, consumers: 2, batches: 100, batchRecords: 2, batchesPerFetch: 1}
	for _, w := range []work{
		{name: "produce", prepare: produce.prepare, run: produce.run},
		{name: "fetch", run: produce.readBack().run},
		{name: "commit", run: commitLoad{topic: "t", connections: 2, inFlight: 4}.run},
		{name: "queue", prepare: queue.prepare, run: queue.run},
	} {
		expectAnswers(t, to, w)
	}
}
