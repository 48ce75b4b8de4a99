package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// served opens a connection until the test ends, and reports whether it gets a response.
func served(t *testing.T, address string) bool {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return false
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(testkit.RecoveryTime))
	conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}

func TestTenantLimitsInCI(t *testing.T) {
	slots.Parallel(t)
	properties := tiered.Properties()
	properties["remote.log.storage.manager.class.name"] = "dir"
	properties["rsm.config.dir.path"] = t.TempDir()
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
	c := testkit.StartLimitedTenant(t, "ACME", testkit.PlaygroundOptions{Storage: 2, Tiering: 1, Properties: properties})
	ctx, cancel := context.WithTimeout(t.Context(), 3*testkit.RecoveryTime)
	defer cancel()
	wantWrite := func(t *testing.T, bootstrap []string, topic string, want error) {
		t.Helper()
		cl := testkit.ClientOf(t, bootstrap)
		wait.Within(ctx, t, fmt.Sprintf("the result %v for a write to %s", want, topic), func() (bool, error) {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
				return false, err
			}
			return true, nil
		})
	}

	t.Run("connections", func(t *testing.T) {
		c.Limit(t, "max.connections", 5)
		var got atomic.Int64
		var clients sync.WaitGroup
		for _, address := range slices.Repeat(c.OwnBootstrap, 5) {
			clients.Go(func() {
				if served(t, address) {
					got.Add(1)
				}
			})
		}
		clients.Wait()
		if outsider := served(t, c.Bootstrap[0]); got.Load() != 5 || !outsider {
			t.Errorf("served %d connections of the tenant, and an outsider: %v; want 5, true", got.Load(), outsider)
		}
	})
	c.AwaitUsage(ctx, t, "max.connections", 0, 0)
	adm := testkit.AdminOf(t, c.OwnBootstrap)
	tiered.CreateTopic(t, c.OwnBootstrap, "cold", 1, 1, nil)
	testkit.CreateTopics(ctx, t, adm, 1, 2, nil, "hot", "spare")
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, c.Bootstrap), 1, 2, nil, "hot")

	t.Run("local bytes", func(t *testing.T) {
		tiered.Fill(t, c.OwnBootstrap, "spare", 0, 0, 600)
		c.Limit(t, "max.local.bytes", 1<<20) // Only both replicas together reach it.
		wantWrite(t, c.OwnBootstrap, "hot", kerr.PolicyViolation)
		wantWrite(t, c.Bootstrap, "hot", nil)
		adm.DeleteTopic(ctx, "spare")
		wantWrite(t, c.OwnBootstrap, "hot", nil)
	})
	tiered.Fill(t, c.OwnBootstrap, "cold", 0, 0, 2500)

	t.Run("groups", func(t *testing.T) {
		c.Limit(t, "max.groups", 3)
		commit := func(group string, want error) {
			t.Helper()
			if err := adm.CommitAllOffsets(ctx, group, kadm.Offsets{"hot": {0: {Topic: "hot"}}}); !errors.Is(err, want) {
				t.Errorf("commit of group %s: got %v, want %v", group, err, want)
			}
		}
		for i, want := range []error{nil, nil, nil, kerr.PolicyViolation, kerr.PolicyViolation} {
			commit(fmt.Sprint(i), want)
		}
		for _, member := range []kgo.Opt{kgo.ConsumerGroup("classic"), kgo.ShareGroup("share")} {
			if err := testkit.ClientOf(t, c.OwnBootstrap, member, kgo.ConsumeTopics("hot")).PollFetches(ctx).Err(); !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("member of a new group: got %v, want POLICY_VIOLATION", err)
			}
		}
	})
	t.Run("groups after a failover", func(t *testing.T) {
		c.Limit(t, "max.groups", 1)
		c.Kill("coordinator-1")
		for _, group := range []string{"0", "1", "2"} {
			if err := adm.CommitAllOffsets(ctx, group, kadm.Offsets{"hot": {0: {Topic: "hot"}}}); err != nil {
				t.Errorf("commit of the existing group %s: %v", group, err)
			}
		}
		c.AwaitUsage(ctx, t, "max.groups", 3, 3)
		adm.DeleteGroups(ctx, "0", "1")
		c.AwaitUsage(ctx, t, "max.groups", 1, 1)
	})
	t.Run("remote bytes", func(t *testing.T) {
		c.Limit(t, "max.remote.bytes", 1<<20)
		wantWrite(t, c.OwnBootstrap, "cold", kerr.PolicyViolation)
		wantWrite(t, c.OwnBootstrap, "hot", nil)
	})
	tiered.AwaitOffset(t, c.OwnBootstrap, "cold", 0, tiered.EarliestLocal, 1500)
	producer := testkit.ClientOf(t, c.OwnBootstrap, kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func() { producer.ProduceSync(ctx, &kgo.Record{Topic: "hot", Value: make([]byte, 10_000)}) }
	t.Run("produce rate", func(t *testing.T) { c.AwaitThrottling(ctx, t, "produce.byte.rate", 20_000, write) })
	t.Run("request rate", func(t *testing.T) { c.AwaitThrottling(ctx, t, "request.rate", 2, write) })
	for _, key := range []string{"fetch.byte.rate", "cold.read.byte.rate"} {
		t.Run(key, func(t *testing.T) {
			c.AwaitThrottling(ctx, t, key, 500_000, func() { tiered.ReadFrom(t, c.OwnBootstrap, "cold", 0, 0, 500) })
		})
	}

	t.Run("bill", func(t *testing.T) {
		flush := func() {
			for _, gateway := range []string{"gateway-2", "gateway-1"} {
				c.Stop(gateway)
				c.Restart(gateway)
			}
		}
		testkit.CreateTopics(ctx, t, adm, 1, 1, nil, "billed")
		flush()
		before := c.Billed(t, "bytes_in")
		tiered.Fill(t, c.OwnBootstrap, "billed", 0, 0, 500)
		c.Kill(fmt.Sprint("controller-", testkit.ActiveController(ctx, t, c.Bootstrap)-testkit.ControllerIDs))
		tiered.Fill(t, c.OwnBootstrap, "billed", 0, 500, 1000)
		testkit.CreateTopics(ctx, t, testkit.AdminOf(t, c.OwnBootstrap), 1, 1, nil, "after-the-election")
		flush()
		if got := c.Billed(t, "bytes_in") - before; got < 1_024_000 || got > 1_024_000*1.04 {
			t.Errorf("billed %.0f bytes in, want 1024000 and at most 4%% of overhead", got)
		}
		for column, least := range map[string]float64{
			"bytes_out": 1e6, "cold_read_bytes": 1e6, "requests": 80, "stored_local_bytes": 4e5, "stored_remote_bytes": 1.5e6,
		} {
			wait.Within(ctx, t, fmt.Sprintf("%s of at least %.0f", column, least), func() (bool, error) { return c.Billed(t, column) >= least, nil })
		}
	})
	for _, heading := range []string{"Set limits", "The usage report"} {
		for _, line := range testkit.ManualCommands(t, "docs/tasks/tenant-limits.md", heading) {
			t.Logf("%s\n%s", line, c.Run(t, strings.TrimPrefix(line, "chancery ")))
		}
	}
}
