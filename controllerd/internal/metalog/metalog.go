// Package metalog is the contract of the metadata log: an ordered sequence of batches of records that survives the loss
// of a minority of controllers, and that only one controller at a time can append to.
//
// It owns the interface, the batch format and the errors. It must never know what the records mean, nor how they are
// stored.
package metalog

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// The errors of a log.
var (
	// ErrFenced means that another controller has claimed the log since; nothing was done.
	ErrFenced = errors.New("another controller has claimed the metadata log")
	// ErrUnknown means that a write may or may not have happened. Only a new claim finds out.
	ErrUnknown = errors.New("the outcome of a change of the metadata log is unknown")
	// ErrNoSnapshot means that there is no snapshot yet; the log then reaches back to offset 0.
	ErrNoSnapshot = errors.New("no snapshot of the metadata log")
	// ErrClosed means that the log was closed.
	ErrClosed = errors.New("the metadata log is closed")
	// ErrStaticVoters means that the voters cannot be changed through this log.
	ErrStaticVoters = errors.New("the voters of this metadata log cannot be changed here")
	// ErrNoVoter means that the quorum has no such voter.
	ErrNoVoter = errors.New("the quorum has no such voter")
	// ErrNoSpace means that the store is full; nothing was done.
	ErrNoSpace = errors.New("the store of the metadata log is full")
)

// TruncatedError means that the log no longer has an offset, only those from Start on; what was before is in the snapshot.
type TruncatedError struct{ Start int64 }

// Error reports where the log starts.
func (e *TruncatedError) Error() string {
	return fmt.Sprintf("the metadata log starts at offset %d", e.Start)
}

// Holder is the controller that claimed the log.
type Holder struct {
	// Epoch counts claims; the first is 1. It is what Kafka calls the controller epoch.
	Epoch int32 `json:"epoch"`
	ID    int32 `json:"id"`
	// Address is where other services reach the controller.
	Address string `json:"address"`
}

// Event is something that happened to the log: exactly one field is set.
type Event struct {
	// Batch is a batch that is durable.
	Batch *Batch
	// Holder is a new claim.
	Holder *Holder
}

// Log is the metadata log as one controller sees it. All methods may be called from any goroutine.
type Log interface {
	Reader
	Leader
	Quorum
	// ClusterID returns the cluster's id. The first proposal ever wins.
	ClusterID(ctx context.Context, proposed string) (string, error)
	// Failed reports, once, an unrecoverable failure; the process should then stop.
	Failed() <-chan error
	// Close leaves the quorum, within the context's deadline.
	Close(ctx context.Context) error
}

// Quorum is the part of a log that knows its voters.
type Quorum interface {
	// Voters are the members of the quorum.
	Voters(ctx context.Context) ([]Voter, error)
	// Members are all members as a new one must know them. Nil means that the given controller is not admitted.
	Members(ctx context.Context, id int32, directoryID uuid.UUID) ([]Member, error)
	// AddVoter admits a controller and returns when it is a voter. If the context expires first, the admission is rolled back.
	AddVoter(ctx context.Context, v NewVoter) error
	// RemoveVoter removes a voter from the quorum, even the leader.
	RemoveVoter(ctx context.Context, id int32, directoryID uuid.UUID) error
}

// Reader is the part of a log that every controller uses.
type Reader interface {
	// InContact reports whether this controller's view of the log is live, so that others may rely on it.
	InContact() bool
	// Follow yields the current holder, if any, then the batches from an offset, then new events. from must be the base of a batch or
	// the end of the log. The sequence always ends with an error: a *TruncatedError if the offset is gone.
	Follow(ctx context.Context, from int64) iter.Seq2[Event, error]
	// EndOffset returns the offset after the last batch, confirmed by the quorum: nobody has read beyond it before the call.
	EndOffset(ctx context.Context) (int64, error)
	// Snapshot opens the last snapshot.
	Snapshot(ctx context.Context) (Snapshot, error)
}

// Leader is the part of a log that decides who should append to it.
type Leader interface {
	// Leadership delivers true when this controller should claim the log and false when it should resign, starting with the current
	// state. It has one reader; a slow one sees only the latest state.
	Leadership() <-chan bool
	// Claim makes this controller the only one that can append, and fences all earlier claims.
	Claim(ctx context.Context, address string) (Term, error)
	// HandOver has another controller lead, if one can. Leadership reports the outcome.
	HandOver(ctx context.Context) error
}

// Term lasts for one claim. Append and PutSnapshot are each called by one goroutine at a time, but may run concurrently
// with each other.
type Term interface {
	// Epoch is that of the claim.
	Epoch() int32
	// EndOffset is the offset after the last batch that the log had when it was claimed.
	EndOffset() int64
	// Append puts a batch at the end of the log and returns when it is durable. After an error the term is over: the batch
	// must not be retried in it. A fenced or refused batch is not in the log; after ErrUnknown it may be.
	Append(ctx context.Context, b Batch) error
	// PutSnapshot stores a snapshot, replacing the older of the two retained, and drops the part of the log that is older than
	// the last two.
	PutSnapshot(ctx context.Context, s SnapshotInfo, records iter.Seq[[]byte]) error
}

// SnapshotInfo describes the part of the log that a snapshot covers.
type SnapshotInfo struct {
	// EndOffset is the offset after the last record in it.
	EndOffset int64
	// Epoch is the epoch of that record's batch.
	Epoch int32
}

// Snapshot is a stored snapshot.
type Snapshot struct {
	SnapshotInfo
	// Records yields the records that make up the state, in order; it can be read only once.
	Records iter.Seq2[[]byte, error]
}

// Voter is a member of the quorum.
type Voter struct {
	ID int32
	// DirectoryID is that of the directory in which it keeps the log; zero while unknown.
	DirectoryID uuid.UUID
	// Leader reports whether the quorum's own leader is this member.
	Leader bool
}

// NewVoter is a controller to be added as a voter.
type NewVoter struct {
	ID          int32
	DirectoryID uuid.UUID
	// Address is where the other voters will reach it: "host:port".
	Address string
}

// Member is a quorum member's name and address.
type Member struct{ Name, Address string }
