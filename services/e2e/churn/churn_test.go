package churn

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

var rounds = flag.Int("names", 0, "how many tenants come and go, and twice as many applications; 0 skips the test")

const (
	// atOnce is how many rounds run side by side. As many come first, so that everything which is made once exists.
	atOnce = 3
	// patience is longer than every expiry of the settings, and than those which no setting shortens.
	patience = 6 * time.Minute
)

// settings shorten every expiry from hours or days to seconds, and keep the internal topics small. They also spread no load, whose
// connections would count as growth.
func settings(keyFile string) map[string]string {
	properties := map[string]string{"recovery.points.key.file": keyFile}
	for setting := range strings.FieldsSeq(`
		offsets.retention.minutes=1 offsets.retention.check.interval.ms=3000 group.lag.history.interval.ms=5000 group.lag.history.max.series=2
		producer.id.expiration.ms=20000 producer.id.expiration.check.interval.ms=3000
		transactional.id.expiration.ms=20000 transaction.remove.expired.transaction.cleanup.interval.ms=3000
		log.segment.delete.delay.ms=1000 log.retention.check.interval.ms=2000 log.initial.task.delay.ms=0
		offsets.topic.num.partitions=2 transaction.state.log.num.partitions=2 share.coordinator.state.topic.num.partitions=2
		rlmm.config.remote.log.metadata.topic.num.partitions=2 default.replication.factor=2 group.initial.rebalance.delay.ms=0
		group.share.min.heartbeat.interval.ms=300 group.share.heartbeat.interval.ms=300 group.share.assignment.interval.ms=0
		group.consumer.min.heartbeat.interval.ms=300 group.consumer.heartbeat.interval.ms=300 group.consumer.assignment.interval.ms=0
		remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=1000 remote.log.check.interval.ms=20000
		recovery.points.enable=true recovery.points.interval.ms=5000 recovery.points.retention.ms=30000
		broker.session.timeout.ms=60000 fetch.file.passing.enable=false grpc.bulk.connections=1 grpc.bulk.threshold.bytes=2147483647`) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}
	return testkit.IgnoringDiskUsage(properties)
}

func TestChurn(t *testing.T) {
	if *rounds == 0 {
		t.Skip("it takes minutes; run make test-churn")
	}
	t.Setenv("GODEBUG", "memprofilerate=1") // The heap's profile then has every object.
	keyFile := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(keyFile, []byte(strings.Repeat("churn", 10)), 0o600))
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Zones: 2, Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Tenants: true, Properties: settings(keyFile),
	})
	c := connect(t, p)
	testkit.Must(t, c.createTenant(t.Context(), lastingTenant))
	testkit.Must(t, c.createLastingTopic(t.Context()))
	play := func(from, to int) {
		g, ctx := errgroup.WithContext(t.Context())
		g.SetLimit(atOnce)
		for n := from; n < to; n++ {
			g.Go(func() error { return c.round(ctx, fmt.Sprintf("a-name-of-its-own-%05d", n)) })
		}
		testkit.Must(t, g.Wait())
	}

	play(0, atOnce)
	before := takeInventory(t, p)
	play(atOnce, atOnce+*rounds)
	after := takeInventory(t, p)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(15 * time.Second) // An inventory costs seconds of CPU.
	defer tick.Stop()
	wait.Within(ctx, t, "the cluster to forget what has gone", func() (bool, error) {
		<-tick.C
		after.lowerTo(takeInventory(t, p))
		// Whatever is kept for each name has grown by at least the number of rounds.
		grown := after.grownSince(before, *rounds*3/4)
		if len(grown) > 0 {
			return false, errors.New(strings.Join(grown, "\n"))
		}
		return true, nil
	})
}
