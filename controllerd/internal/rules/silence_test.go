package rules

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

func TestWhoIsFencedAfterSilence(t *testing.T) {
	// A script has one character for each half second: b is a heartbeat, and x closes the connection. Everybody was heard before it.
	for _, c := range []struct {
		name, first, second string
		fenced              []int32
	}{
		{"closed just after a heartbeat", "x..b...b...b", "b...b...b...", nil},
		{"killed", "x.......", "b...b...", []int32{1}},
		{"slower than configured", ".......bx......b...", "b...b...b...b...b..", nil},
		{"the controller's proxy restarts", "x.........b...", "x.............b", nil},
		{"one is silent", "....................", "b...b...b...b...b...", []int32{1}},
		{"all are silent", "........................................", "", nil},
		{"all come back, one after the other", "..............................b...b...b...b", "......................................b...b", nil},
		{"only one comes back", "..............................b...b...b...b...b...b", "", []int32{2}},
	} {
		w := newWorld(t, nil)
		epochs := map[int32]int64{1: w.registerService(coordinatorKind, 1), 2: w.registerService(coordinatorKind, 2)}
		act := func(id int32, action byte) {
			switch action {
			case 'b':
				w.beatService(coordinatorKind, id, epochs[id], false)
				w.m.sessions.Connected(metadata.Member{Kind: metadata.Coordinator, ID: id}, "connection")
			case 'x':
				w.m.sessions.Disconnected(metadata.Member{Kind: metadata.Coordinator, ID: id}, "connection", w.m.now)
			}
		}
		act(1, 'b')
		act(2, 'b')
		w.m.sessions.Disconnected(metadata.Member{Kind: metadata.Coordinator, ID: 2}, "an earlier connection", w.m.now)
		var fenced []int32
		for step := range max(len(c.first), len(c.second)) {
			w.advance(500 * time.Millisecond)
			w.m.sessions.CheckSilence(w.m.now)
			due := w.m.NextExpiry()
			w.fence()
			for i, script := range []string{c.first, c.second} {
				id := int32(i + 1)
				if w.m.Image().Service(metadata.Coordinator, id).Fenced && !slices.Contains(fenced, id) {
					fenced = append(fenced, id)
					if due.After(w.now) {
						t.Errorf("%s: got the next expiry %s after the fencing, want it before", c.name, due.Sub(w.now))
					}
				}
				if step < len(script) {
					act(id, script[step])
				}
			}
		}
		if !slices.Equal(fenced, c.fenced) {
			t.Errorf("%s: got %v fenced, want %v", c.name, fenced, c.fenced)
		}
	}
}
