package topicusage

import (
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// sweepInterval is how late a topic may be found, which only shortens its known period.
const sweepInterval = time.Minute

// period tracks since when the running gateways together have seen every use. A gateway that stops takes its tracker along, so the
// period begins again whenever a process is gone from the registrations.
type period struct {
	mu       sync.Mutex
	gateways []*metadata.Service
	// began and swept are ages of the tracker.
	began, swept time.Duration
}

// Tick follows the metadata. It must be called about once a second, so that no gateway comes and goes unnoticed.
func (tr *Tracker) Tick() {
	if tr != nil {
		tr.follow()
	}
}

// follow returns the tracker's age at the beginning of the known period.
func (tr *Tracker) follow() time.Duration {
	p := &tr.period
	p.mu.Lock()
	defer p.mu.Unlock()
	image := tr.image()
	age := tr.age(tr.now())
	for _, before := range p.gateways {
		if now := image.Service(metadata.Gateway, before.ID); now == nil || now.IncarnationID != before.IncarnationID {
			p.began = age
		}
	}
	p.gateways = image.Services(metadata.Gateway)
	if p.swept == 0 || age-p.swept >= sweepInterval {
		p.swept = age
		tr.sweep(image, age)
	}
	return p.began
}

// sweep finds new topics, and forgets deleted ones and old clients.
func (tr *Tracker) sweep(image metadata.Reader, age time.Duration) {
	for t := range image.Topics() {
		tr.mu.Lock()
		tr.topic(t.ID, age)
		tr.mu.Unlock()
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for id, t := range tr.topics {
		// Requests get their turn here. They only add topics, which a range over a map tolerates. The image is read again, since
		// such a topic can be newer than the one above.
		tr.mu.Unlock()
		exists := tr.image().Topic(id) != nil
		tr.mu.Lock()
		tr.expire(id, t, exists, age)
	}
}

func (tr *Tracker) expire(id uuid.UUID, t *topic, exists bool, age time.Duration) {
	tr.clients -= len(t.clients)
	if !exists {
		delete(tr.topics, id)
		return
	}
	t.clients = slices.DeleteFunc(t.clients, func(c clientUse) bool { return age-c.latest() > clientsKeptFor })
	if cap(t.clients) > 2*max(len(t.clients), assuredClients) {
		t.clients = slices.Clone(t.clients)
	}
	tr.clients += len(t.clients)
	if age-t.crowded > clientsKeptFor {
		t.crowded = 0
	}
}
