package coordinatord

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestATenantCommitsBesideAFloodOnItsShard(t *testing.T) {
	// Without the tenant nobody takes turns, which shows that the flood saturates the node.
	for _, hasTenant := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const prefix = "_t4k3x9q-"
			c := newCluster(t, 1)
			c.node.byteTime = 2 * time.Microsecond
			if hasTenant {
				c.metadata.push(t, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: "prefix", Value: new(prefix)})
			}
			c.metadata.push(t, own(0, 1, 1))
			i := c.start(1)
			end := time.Now().Add(10 * time.Second)
			var flood sync.WaitGroup
			defer flood.Wait()
			for n := range 100 {
				large := commitOf(fmt.Sprint("greedy", n), 1)
				large.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", 4000))
				flood.Go(func() {
					for time.Now().Before(end) {
						if _, err := i.handle(0, large, 0); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			commits := 0
			for ; time.Now().Before(end); commits++ {
				if code := i.commit(0, prefix+"modest", 1); code != errcode.None {
					t.Fatal(code.Name())
				}
			}
			if isServed := commits >= 40; isServed != hasTenant {
				t.Errorf("with a tenant %t: got %d commits in 10 s, want at least 40 only with one", hasTenant, commits)
			}
		})
	}
}

func TestAnIdleTenantDoesNotSlowCommits(t *testing.T) {
	for _, load := range []struct{ connections, pipelined int }{{40, 1}, {1, 30}, {4, 10}} {
		without := countDistantCommits(t, false, load.connections, load.pipelined)
		beside := countDistantCommits(t, true, load.connections, load.pipelined)
		if beside < without*9/10 {
			t.Errorf("%+v: got %d commits beside an idle tenant, want 90 %% of the %d without it", load, beside, without)
		}
	}
}

func countDistantCommits(t *testing.T, hasTenant bool, connections, pipelined int) int64 {
	var commits atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.node.roundTrip = 60 * time.Millisecond
		if hasTenant {
			c.metadata.push(t, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: "prefix", Value: new("_t4k3x9q-")})
		}
		c.metadata.push(t, own(0, 1, 1))
		i := c.start(1)
		if code := i.commit(0, "g", 1); code != errcode.None {
			t.Fatal(code.Name())
		}
		commit := commitOf("g", 1)
		commit.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", 3000))
		body := commit.AppendTo(nil)
		request := &coordinatorv1.HandleRequest{Kind: coordinatorv1.ShardKind_SHARD_KIND_GROUP, Envelope: &commonv1.Envelope{
			ApiKey: int32(commit.Key()), ApiVersion: int32(commit.Version), Body: body, More: slices.Repeat([][]byte{body}, pipelined-1),
		}}
		end := time.Now().Add(8 * time.Second)
		var clients sync.WaitGroup
		for n := range connections {
			clients.Go(func() {
				for time.Now().Before(end) {
					time.Sleep(time.Duration(1+n) * time.Microsecond) // This decides which commits share an append.
					if _, err := i.client.Handle(t.Context(), request); err != nil {
						t.Error(err)
						return
					}
					commits.Add(int64(pipelined))
				}
			})
		}
		clients.Wait()
	})
	return commits.Load()
}
