package throttle

import (
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/quota/clientquota"
)

const (
	historyLength = time.Hour
	// maxHistories bounds the clients with a history. One that is busy for the whole hour takes about 10 KB.
	maxHistories = 10_000
)

// history records what each client has used, with or without a quota, for dry runs.
type history struct {
	mu               sync.Mutex
	clients          map[Identity]*usage
	began, sampledAt time.Time
	// overflowedAt is when a client last found no room.
	overflowedAt time.Time
}

type usage struct {
	connections atomic.Int64
	// unsampled is what the client has used since the last slot ended.
	unsampled [resources]atomic.Int64
	// slots are those with traffic, oldest first. The history's mutex guards them; an element never changes.
	slots []slot
}

// slot is what a client has used in one clientquota.SlotLength. used is indexed by Resource, and has only the resources before Mutations.
type slot struct {
	startUnix int64
	used      [Mutations]float32
}

// open returns a client's usage, and counts one more connection for it. If the history is full, the usage is not kept in it.
func (h *history) open(now time.Time, who Identity) *usage {
	who.User = clientquota.Shorten(who.User)
	who.ClientID = clientquota.Shorten(who.ClientID)
	h.mu.Lock()
	defer h.mu.Unlock()
	u := h.clients[who]
	if u == nil {
		u = new(usage)
		if len(h.clients) < maxHistories {
			h.clients[who] = u
		} else {
			h.overflowedAt = now
		}
	}
	u.connections.Add(1)
	return u
}

// slotStart aligns slots to the wall clock, so that those of several gateways add up.
func slotStart(t time.Time) int64 { return t.Truncate(clientquota.SlotLength).Unix() }

// sample ends the current slot once its time is over, drops slots that are older than historyLength, and forgets clients that have nothing
// left.
func (h *history) sample(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	start := slotStart(h.sampledAt)
	if start == slotStart(now) {
		return
	}
	h.sampledAt = now
	for who, u := range h.clients {
		s := slot{startUnix: start}
		for r := range s.used {
			s.used[r] = float32(u.unsampled[r].Swap(0))
		}
		if s != (slot{startUnix: start}) {
			u.slots = append(u.slots, s)
		}
		for len(u.slots) > 0 && u.slots[0].startUnix < now.Add(-historyLength).Unix() {
			u.slots = u.slots[1:]
		}
		if len(u.slots) == 0 && u.connections.Load() == 0 {
			delete(h.clients, who)
		}
	}
}

// read sums the rates of a resource by group, for the clients that have one.
func (h *history) read(now time.Time, r Resource, groupOf func(Identity) (string, bool)) report.History {
	type snapshot struct {
		slots     []slot
		unsampled int64
	}
	h.mu.Lock()
	clients := make(map[Identity]snapshot, len(h.clients))
	current := slotStart(h.sampledAt)
	for who, u := range h.clients {
		clients[who] = snapshot{u.slots, u.unsampled[r].Load()}
	}
	out := report.History{
		Since: now.Add(-min(historyLength, now.Sub(h.began))), Incomplete: now.Sub(h.overflowedAt) < historyLength,
		Rates: map[string]map[int64]float64{},
	}
	h.mu.Unlock()
	for who, c := range clients {
		group, ok := groupOf(who)
		if !ok {
			continue
		}
		add := func(start int64, used float64) {
			if used == 0 {
				return
			}
			if out.Rates[group] == nil {
				out.Rates[group] = map[int64]float64{}
			}
			out.Rates[group][start] += used / r.unit() / clientquota.SlotLength.Seconds()
		}
		for _, s := range c.slots {
			add(s.startUnix, float64(s.used[r]))
		}
		add(current, float64(c.unsampled))
	}
	return out
}
