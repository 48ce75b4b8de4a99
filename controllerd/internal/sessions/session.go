package sessions

import (
	"cmp"
	"time"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Session is what the controller knows about a member beyond its registration.
type Session struct {
	// Epoch is that of its registration, and Registered the offset of that.
	Epoch, Registered int64
	// Applied is the offset up to which it has applied the log, -1 while unknown.
	Applied int64
	// Shutdown is the offset of the records that moved its leaderships away, -1 while it is not shutting down.
	Shutdown int64
	// WantsShutdown is set from a storage node's first request to shut down, even while it waits for its turn.
	WantsShutdown bool
	// Draining means that a service is about to leave.
	Draining bool
	// FullDirs are a storage node's log directories that refuse produce.
	FullDirs []uuid.UUID
	Disks    Disks
	// Logs are those of a storage node's last heartbeat. OmitsLogs means that the node never reports any.
	Logs      map[kafka.TopicIDPartition]heartbeat.Log
	OmitsLogs bool
	// Unconfirmed has the offsets at which partitions were created on a storage node, until it has applied them.
	Unconfirmed map[kafka.TopicIDPartition]int64

	// created is when this controller first saw the registration.
	created time.Time
	// lastContact is the time of the last heartbeat; zero if there was none. pace is the time between the last two.
	lastContact time.Time
	pace        time.Duration
	// connection carried the last heartbeat; nil if unknown. disconnected is when it closed; zero while it is open.
	connection   any
	disconnected time.Time
	// witnessed is when another member was first heard after that.
	witnessed time.Time
}

// Disks is what a storage node's last heartbeat said about its disks.
type Disks struct {
	ReportedAt time.Time
	// Troubled has the directories that hang or are recovering from it.
	Troubled map[uuid.UUID]DirTrouble
	Damaged  map[kafka.TopicIDPartition]bool
}

// DirTrouble is the state of such a directory.
type DirTrouble struct {
	Hung bool
	// Since is when Hung last changed.
	Since time.Time
}

// Renew counts as a heartbeat of the member, though not as a sign that the controller can be reached.
func (s *Session) Renew(now time.Time) { s.lastContact = now }

// End lets the member restart at once.
func (s *Session) End() {
	s.Shutdown = -1
	s.lastContact = time.Time{}
}

// Silence is the time since the last heartbeat.
func (s *Session) Silence(now time.Time) time.Duration { return now.Sub(s.lastContact) }

// Absence is Silence, but counts from when this controller first saw the registration if there was no heartbeat.
func (s *Session) Absence(now time.Time) time.Duration {
	return now.Sub(cmp.Or(s.lastContact, s.created))
}
