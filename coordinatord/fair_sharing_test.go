package coordinatord

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/lib/metadata"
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
