package replica

import (
	"context"
	"runtime"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// decompressingTenants is how many tenants can use all their turns at once.
const decompressingTenants = 4

// newDecompressions returns the turns for decompressing clients' batches. A decoder holds megabytes, and one request can keep the
// replicas of a thousand partitions busy with one each. A tenant has a turn for each processor, since more would be no faster.
func newDecompressions() *ratelimit.Slots {
	n := max(2, runtime.GOMAXPROCS(0))
	return ratelimit.NewSlots(decompressingTenants*n, n)
}

// validate checks a batch by the replica's rules.
func (r *Replica) validate(records storage.Buffers, batch *recordbatch.Batch) error {
	if it := recordbatch.IterateBuffers(records); r.rules.Origin == recordbatch.FromClient && it.Next() && isCompressed(it.Header()) {
		r.env.decompressionsOnce.Do(func() { r.env.decompressions = newDecompressions() })
		release, err := r.env.decompressions.Acquire(context.Background(), string(tenant.PrefixOf(r.topic)))
		if err != nil {
			return err
		}
		defer release()
	}
	return r.env.Codecs.Validate(records, &r.rules, batch)
}

func isCompressed(h recordbatch.Header) bool {
	return h.Magic() == recordbatch.Magic && h.Compression() != recordbatch.None
}
