// Package sessions knows which members are alive, and what their last heartbeats said. None of that is in the metadata log.
// It is pure, and must never make a record: the rules decide what follows from a silence.
package sessions

import (
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// Table has a session for each registration.
type Table struct {
	timeout, heartbeatInterval time.Duration

	all map[metadata.Member]*Session
	// heard is the time of the last heartbeat of any member.
	heard, noFencingBefore time.Time
}

// New starts as if every unfenced member had just sent a heartbeat.
func New(image metadata.Reader, now time.Time, timeout, heartbeatInterval time.Duration) *Table {
	t := &Table{timeout: timeout, heartbeatInterval: heartbeatInterval, all: map[metadata.Member]*Session{}, heard: now}
	add := func(member metadata.Member, epoch int64, fenced bool) {
		t.follow(member, epoch, fenced, now)
		if !fenced {
			t.all[member].Renew(now)
		}
	}
	for _, b := range image.Brokers() {
		add(metadata.StorageNode(b.ID), b.Epoch, b.Fenced)
	}
	for _, kind := range metadata.ServiceKinds() {
		for _, s := range image.Services(kind) {
			add(metadata.Member{Kind: s.Kind, ID: s.ID}, s.Epoch, s.Fenced)
		}
	}
	return t
}

// Apply keeps the sessions in step with registrations and fencing.
func (t *Table) Apply(delta *metadata.Delta, now time.Time) {
	for c := range delta.Brokers() {
		if c.New == nil {
			delete(t.all, metadata.StorageNode(c.Old.ID))
			continue
		}
		t.follow(metadata.StorageNode(c.New.ID), c.New.Epoch, c.New.Fenced, now)
	}
	for c := range delta.Services() {
		if c.New == nil {
			delete(t.all, metadata.Member{Kind: c.Old.Kind, ID: c.Old.ID})
			continue
		}
		t.follow(metadata.Member{Kind: c.New.Kind, ID: c.New.ID}, c.New.Epoch, c.New.Fenced, now)
	}
}

func (t *Table) follow(member metadata.Member, epoch int64, fenced bool, now time.Time) {
	s := t.all[member]
	if s == nil || s.Epoch != epoch {
		t.all[member] = &Session{Epoch: epoch, Registered: epoch, Applied: -1, Shutdown: -1, created: now}
	} else if fenced {
		s.Shutdown = -1
		s.Draining = false
	}
}

// Of returns a member's session, or nil.
func (t *Table) Of(member metadata.Member) *Session { return t.all[member] }

// Node returns a storage node's session, or nil.
func (t *Table) Node(id int32) *Session { return t.all[metadata.StorageNode(id)] }

// Connected records the connection that carried a service's heartbeat.
func (t *Table) Connected(member metadata.Member, connection any) {
	if s := t.all[member]; s != nil {
		s.connection = connection
		s.disconnected = time.Time{}
		s.witnessed = time.Time{}
	}
}

// Disconnected records that a service's connection has closed.
func (t *Table) Disconnected(member metadata.Member, connection any, now time.Time) {
	if s := t.all[member]; s != nil && s.connection == connection {
		s.disconnected = now
	}
}

// Applied records a member's metadata offset from its stream, which reports it sooner than heartbeats do.
func (t *Table) Applied(member metadata.Member, epoch, offset int64) {
	if s := t.all[member]; s != nil && s.Epoch == epoch {
		s.Applied = max(s.Applied, offset)
	}
}
