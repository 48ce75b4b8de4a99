package tenant

import (
	"errors"
	"iter"
	"slices"
	"strconv"
	"time"
)

// Limit is something of which a tenant may hold or use only so much, over the whole cluster.
type Limit int

// The limits. Processes exchange amounts by these numbers, so a new limit goes last.
const (
	Connections Limit = iota
	Groups
	LocalBytes
	RemoteBytes
	ProduceByteRate
	FetchByteRate
	ColdReadByteRate
	RequestRate
	FetchSessions
	ShareSessions
	ProducerIDs
	GroupMembers
	GroupBytes
	Offsets
	OffsetBytes
	SharePartitions
	TransactionalIDs
	TransactionalIDBytes
	TransactionPartitions
	Topics
	Partitions
	ACLs
	Users
	Tokens
	Quotas
	GroupConfigs
	MetricsSubscriptions
	MetadataBytes
	Schemas
	SchemaBytes
	// LimitCount is the number of limits.
	LimitCount
)

// Unit is what a limit is measured in.
type Unit string

// The units.
const (
	Count          Unit = "count"
	Bytes          Unit = "bytes"
	PerSecond      Unit = "count/s"
	BytesPerSecond Unit = "bytes/s"
)

// IsSize reports whether amounts are in bytes.
func (u Unit) IsSize() bool { return u == Bytes || u == BytesPerSecond }

// IsRate reports whether amounts are per second. At such a limit clients are slowed down, not refused.
func (u Unit) IsRate() bool { return u == PerSecond || u == BytesPerSecond }

// Counter is the service that counts the use of a limit.
type Counter string

// The counters. What the controller counts is in the metadata, so every process knows it without a report.
const (
	Gateways     Counter = "gateways"
	StorageNodes Counter = "storage nodes"
	Coordinators Counter = "coordinators"
	Tiering      Counter = "tiering"
	Controller   Counter = "controller"
)

// Definition describes a limit.
type Definition struct {
	Key string
	// Default holds for a tenant that does not set the key; 0 is no limit.
	Default   int64
	Unit      Unit
	CountedBy Counter
}

const mib = 1 << 20

// definitions is the table of limits. What costs a shared process memory has a default. What an operator sells has none.
var definitions = [LimitCount]Definition{
	Connections:           {"max.connections", 0, Count, Gateways},
	Groups:                {"max.groups", 20_000, Count, Coordinators},
	LocalBytes:            {"max.local.bytes", 0, Bytes, StorageNodes},
	RemoteBytes:           {"max.remote.bytes", 0, Bytes, Tiering},
	ProduceByteRate:       {"produce.byte.rate", 0, BytesPerSecond, Gateways},
	FetchByteRate:         {"fetch.byte.rate", 0, BytesPerSecond, Gateways},
	ColdReadByteRate:      {"cold.read.byte.rate", 0, BytesPerSecond, Gateways},
	RequestRate:           {"request.rate", 0, PerSecond, Gateways},
	FetchSessions:         {"max.fetch.sessions", 10_000, Count, Gateways},
	ShareSessions:         {"max.share.sessions", 5_000, Count, Gateways},
	ProducerIDs:           {"max.producer.ids", 500_000, Count, StorageNodes},
	GroupMembers:          {"max.group.members", 20_000, Count, Coordinators},
	GroupBytes:            {"max.group.bytes", 32 * mib, Bytes, Coordinators},
	Offsets:               {"max.offsets", 500_000, Count, Coordinators},
	OffsetBytes:           {"max.offset.bytes", 32 * mib, Bytes, Coordinators},
	SharePartitions:       {"max.share.partitions", 20_000, Count, Coordinators},
	TransactionalIDs:      {"max.transactional.ids", 100_000, Count, Coordinators},
	TransactionalIDBytes:  {"max.transactional.id.bytes", 16 * mib, Bytes, Coordinators},
	TransactionPartitions: {"max.transaction.partitions", 200_000, Count, Coordinators},
	Topics:                {"max.topics", 20_000, Count, Controller},
	Partitions:            {"max.partitions", 100_000, Count, Controller},
	ACLs:                  {"max.acls", 20_000, Count, Controller},
	Users:                 {"max.users", 10_000, Count, Controller},
	Tokens:                {"max.tokens", 10_000, Count, Controller},
	Quotas:                {"max.quotas", 10_000, Count, Controller},
	GroupConfigs:          {"max.group.configs", 10_000, Count, Controller},
	MetricsSubscriptions:  {"max.metrics.subscriptions", 100, Count, Controller},
	MetadataBytes:         {"max.metadata.bytes", 4 * mib, Bytes, Controller},
	Schemas:               {"max.schemas", 20_000, Count, Gateways},
	SchemaBytes:           {"max.schema.bytes", 64 * mib, Bytes, Gateways},
}

// Definition returns the limit's row of the table.
func (l Limit) Definition() Definition { return definitions[l] }

// Key returns the limit's config key.
func (l Limit) Key() string { return definitions[l].Key }

// LimitOf finds a limit by its key.
func LimitOf(key string) (Limit, bool) {
	i := slices.IndexFunc(definitions[:], func(d Definition) bool { return d.Key == key })
	return Limit(i), i >= 0
}

// Amounts has a number for each limit.
type Amounts [LimitCount]int64

// Add adds a multiple of other amounts.
func (a *Amounts) Add(other *Amounts, times int64) {
	for l, n := range other {
		a[l] += times * n
	}
}

// Positive iterates over the amounts above zero.
func (a *Amounts) Positive() iter.Seq2[Limit, int64] {
	return func(yield func(Limit, int64) bool) {
		for l, n := range a {
			if n > 0 && !yield(Limit(l), n) {
				return
			}
		}
	}
}

// IdleAfter is how long a producer must have been silent before its id makes room for others. Clients repeat a request for less
// than that: Java's for two minutes by default, and librdkafka for five.
const IdleAfter = 10 * time.Minute

// IsCrowded reports whether idle ids should make room. That begins below the 80 % at which the operator is warned.
func IsCrowded(used, limit int64) bool { return limit > 0 && used >= limit-limit/4 }

// Unlimited is the value that lifts a limit. A release that does not know it takes it for no limit as well.
const Unlimited = "unlimited"

func defaults() (limits Amounts) {
	for l, d := range definitions {
		limits[l] = d.Default
	}
	return limits
}

func parseLimit(value string) (int64, error) {
	if value == Unlimited {
		return 0, nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n <= 0 {
		return 0, errors.New("expected a whole number above 0, " + Unlimited + ", or no value for the default")
	}
	return n, nil
}

// NearlyFullQuota names the rate to which a tenant's producers are slowed down near a limit on stored bytes. Nobody can set it.
const NearlyFullQuota = "nearly.full.byte.rate"
