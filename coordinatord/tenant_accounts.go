package coordinatord

import (
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// This file connects the machines of a coordinator's shards to the tenants' limits. What a tenant keeps in a shard, such as offsets and
// transactional ids, counts twice: towards a limit of its own, and as stored bytes towards max.local.bytes, because it takes room in an
// internal topic.

// leastInternalBytes is what a tenant may keep in internal topics however low its max.local.bytes is, so that it can consume.
const leastInternalBytes = 1 << 20

// logBytes is what one unit of a limit takes in one replica of an internal topic, once that is compacted.
var logBytes = tenant.Amounts{
	tenant.GroupBytes: 1, tenant.OffsetBytes: 1, tenant.TransactionalIDBytes: 1,
	tenant.Offsets: 48, tenant.TransactionalIDs: 64, tenant.SharePartitions: 80,
}

// shardAccounts implements budget.Accounts for one shard. It remembers what the shard has added, to take it back when the shard
// is reloaded or stops. It belongs to the shard's goroutine until that is done.
type shardAccounts struct {
	meter *tenantusage.Meter
	// replicas is the number of replicas of the shard's log.
	replicas int64
	done     func() <-chan struct{}
	held     map[tenant.Prefix]*tenant.Amounts
}

func (s *Server) newShardAccounts(spec shards.Spec, done func() <-chan struct{}) *shardAccounts {
	a := &shardAccounts{meter: s.deps.Usage, replicas: 1, done: done}
	if p := spec.Image.Partition(spec.TopicID, spec.Number); p != nil {
		a.replicas = int64(len(p.Replicas))
	}
	return a
}

// Add counts n more of a limit for a tenant, and the bytes that this takes in the shard's log. The first call arranges for everything to
// be taken back when the shard stops.
func (a *shardAccounts) Add(p tenant.Prefix, l tenant.Limit, n int64) {
	if a.held == nil {
		a.held = map[tenant.Prefix]*tenant.Amounts{}
		go func() {
			<-a.done()
			a.reset()
		}()
	}
	if a.held[p] == nil {
		a.held[p] = &tenant.Amounts{}
	}
	a.held[p][l] += n
	tally := a.meter.Of(p)
	tally.Add(l, n)
	tally.Add(tenant.LocalBytes, n*logBytes[l]*a.replicas)
	if *a.held[p] == (tenant.Amounts{}) {
		delete(a.held, p)
	}
}

// reset takes back all that the shard has added.
func (a *shardAccounts) reset() {
	for p, held := range a.held {
		for l, n := range new(*held).Positive() {
			a.Add(p, l, -n)
		}
	}
}

// Check fails if n more would exceed a tenant's limit. It also keeps the tenant's part of the internal topics to half of its
// max.local.bytes. Deleting records does not free that part, so it must never be what fills the tenant. The tenant's records do not count
// here, so full topics do not keep a group from joining or committing.
func (a *shardAccounts) Check(p tenant.Prefix, l tenant.Limit, n int64) error {
	tally := a.meter.Of(p)
	if err := tally.Check(l, n); err != nil {
		return err
	}
	limit := tally.Limit(tenant.LocalBytes)
	if limit == 0 || logBytes[l] == 0 {
		return nil
	}
	bytes := n * logBytes[l] * a.replicas
	for kept, each := range logBytes.Positive() {
		bytes += tally.Used(kept) * each * a.replicas
	}
	if bytes <= max(limit/2, leastInternalBytes) {
		return nil
	}
	tally.Refused(tenant.LocalBytes, tally.Used(tenant.LocalBytes))
	return errcode.PolicyViolation.Errorf("The tenant's groups, offsets and transactional ids would take %d bytes, more than half of its %s of %d.",
		bytes, tenant.LocalBytes.Key(), limit)
}

// CheckMarkers fails if a tenant may not add a partition to a transaction, which would then get a marker. It refuses at max.local.bytes,
// but only at twice max.producer.ids: most transactions are by producers that their partitions know already.
func (a *shardAccounts) CheckMarkers(p tenant.Prefix) error {
	tally := a.meter.Of(p)
	if tally.Used(tenant.ProducerIDs)/2 >= tally.Limit(tenant.ProducerIDs) {
		if err := tally.Check(tenant.ProducerIDs, 1); err != nil {
			return err
		}
	}
	return tally.CheckStored(tenant.LocalBytes)
}

func (a *shardAccounts) IsCrowded(p tenant.Prefix, l tenant.Limit) bool {
	return a.meter.Of(p).IsCrowded(l)
}
