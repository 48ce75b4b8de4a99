package txn

import (
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Command is an input of the machine. Each type documents its reply.
type Command interface{ command() }

// Reply is the answer to a command.
type Reply any

// Producer is a producer id with an epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// Init returns a producer its id and epoch, and fences the one before. It is answered with ProducerReply.
type Init struct {
	ID        string
	TimeoutMs int32
	// Expected is what the producer has already; nil for a new one.
	Expected *Producer
	// OnlyStartMs, if set, refuses the command unless the transaction that began at this time is open.
	OnlyStartMs *int64
	// NewProducerID is an unused producer id, or NoProducerID.
	NewProducerID int64
}

// Add adds partitions to a transaction, which begins with the first ones. It is answered with an errcode.Code.
type Add struct {
	ID         string
	Producer   Producer
	Partitions []kafka.TopicPartition
	// Version is the transaction.version that the client uses.
	Version int16
}

// Verify asks whether partitions are in a transaction, answered with VerifyReply.
type Verify struct {
	ID         string
	Producer   Producer
	Partitions []kafka.TopicPartition
}

// VerifyReply has a code for the whole question, or else one for each partition in the order of the command.
type VerifyReply struct {
	Code  errcode.Code
	Codes []errcode.Code
}

// End commits or aborts a transaction. It is answered with ProducerReply once the decision is durable; the markers follow.
type End struct {
	ID       string
	Producer Producer
	Commit   bool
	// Version is the transaction.version that the client uses.
	Version int16
	// NewProducerID is an unused producer id, or NoProducerID.
	NewProducerID int64
}

// ProducerReply answers Init, End and Abandon. Producer is the id and epoch to continue with.
type ProducerReply struct {
	Code     errcode.Code
	Producer Producer
	// NeedsID means that nothing was done: repeat the command with a NewProducerID.
	NeedsID bool
}

// Abandon aborts a transaction that has taken too long, and fences its producer. It is answered with ProducerReply.
type Abandon struct {
	ID            string
	Producer      Producer
	NewProducerID int64
}

// LookForOverdue has the shard look for transactions to abort at a time. It is answered with nil.
type LookForOverdue struct{ At time.Time }

// MarkersWritten means that all markers of a transaction are where they belong. It is answered with nil.
type MarkersWritten struct {
	ID       string
	Producer Producer
}

// List asks for transactions, answered with []Listed. Empty filters let everything pass.
type List struct {
	// ByState means that States filters, even if none of them is known.
	ByState bool
	States  []string
	// ProducerIDs are sorted.
	ProducerIDs []int64
	// LongerThanMs leaves out the transactions that have run for no longer; negative for none.
	LongerThanMs int64
	// Tenant limits the list to the ids of one tenant.
	Tenant tenant.Prefix
}

// Listed is a transaction in a list.
type Listed struct {
	ID         string
	ProducerID int64
	State      string
}

// Describe asks for a transaction, answered with *Transaction, nil when there is none.
type Describe struct{ ID string }

// Count asks how much there is, answered with Counts.
type Count struct{}

// Counts is what metrics show of a shard.
type Counts struct{ IDs, Ongoing, Ending int }

func (*Init) command()           {}
func (*Add) command()            {}
func (*Verify) command()         {}
func (*End) command()            {}
func (*LookForOverdue) command() {}
func (*Abandon) command()        {}
func (*MarkersWritten) command() {}
func (*List) command()           {}
func (*Describe) command()       {}
func (*Count) command()          {}
