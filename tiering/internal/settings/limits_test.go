package settings

import (
	"testing"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// The limits of the remote tier are those of the properties, until the cluster has others, or the node itself.
func TestLimitsFollowTheCluster(t *testing.T) {
	const (
		copying  = "remote.log.manager.copy.max.bytes.per.second"
		fetching = "remote.log.manager.fetch.max.bytes.per.second"
		passes   = "remote.log.manager.copier.thread.pool.size" //nolint:gosec // A key, not a password.
		readers  = "remote.log.reader.threads"
		indexes  = "remote.log.index.file.cache.total.size.bytes"
	)
	config := controllerclient.Instance{NodeID: 3, Properties: map[string]string{copying: "1000", passes: "4"}}
	l := NewLimits(New(config))
	// expect passes a large piece, if it may pass, and says whether the next one has to wait.
	expect := func(when string, copied, fetched bool, passes int64, readers int, indexes int64) {
		t.Helper()
		for name, x := range map[string]struct {
			limiter *ratelimit.Limiter
			want    bool
		}{"copies": {l.Copying, copied}, "reads": {l.Fetching, fetched}} {
			if x.limiter.Delay() == 0 {
				if err := x.limiter.Wait(t.Context(), 1<<20); err != nil {
					t.Fatal(err)
				}
			}
			if got := x.limiter.Delay() > 0; got != x.want {
				t.Errorf("%s: %s are throttled %v, want %v", when, name, got, x.want)
			}
		}
		if l.Passes.Load() != passes || l.Readers.Size() != readers || l.IndexBytes.Load() != indexes {
			t.Errorf("%s: %d passes, %d readers and %d bytes of indexes, want %d, %d and %d",
				when, l.Passes.Load(), l.Readers.Size(), l.IndexBytes.Load(), passes, readers, indexes)
		}
	}
	expect("by the properties", true, false, 4, 10, 1<<30)

	newest := metadata.Empty("cluster")
	image := func(node string, values map[string]string) *metadata.Image {
		delta := metadata.NewDelta(newest)
		for name, value := range values {
			err := delta.Apply(1, 1, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: node, Name: name, Value: &value})
			if err != nil {
				t.Fatal(err)
			}
		}
		newest = delta.Image()
		return newest
	}
	l.Follow(image("", map[string]string{copying: "1000000000", fetching: "1000", passes: "8", readers: "20", indexes: "1000"}))
	expect("by the cluster", false, true, 8, 20, 1000)
	l.Follow(image("4", map[string]string{passes: "5"}))
	expect("by another node", false, true, 8, 20, 1000)
	l.Follow(image("3", map[string]string{passes: "6", readers: "19"}))
	expect("by the node", false, true, 6, 19, 1000)
	l.Follow(metadata.Empty("cluster"))
	expect("by the properties again", true, false, 4, 10, 1<<30)
}
