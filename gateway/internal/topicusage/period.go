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

// period tracks since when the running gateways together have seen every use. A gateway that stops takes its ledger along, so the
// period begins again whenever a process is gone from the registrations.
type period struct {
	mu       sync.Mutex
	gateways []*metadata.Service
	// began and swept are ages of the ledger.
	began, swept time.Duration
}

// Tick follows the metadata. It must be called about once a second, so that no gateway comes and goes unnoticed.
func (l *Ledger) Tick() {
	if l != nil {
		l.follow()
	}
}

// follow returns the ledger's age at the beginning of the known period.
func (l *Ledger) follow() time.Duration {
	p := &l.period
	p.mu.Lock()
	defer p.mu.Unlock()
	image := l.image()
	age := l.age(l.now())
	for _, before := range p.gateways {
		if now := image.Service(metadata.Gateway, before.ID); now == nil || now.IncarnationID != before.IncarnationID {
			p.began = age
		}
	}
	p.gateways = image.Services(metadata.Gateway)
	if p.swept == 0 || age-p.swept >= sweepInterval {
		p.swept = age
		l.sweep(image, age)
	}
	return p.began
}

// sweep finds new topics, and forgets deleted ones and old clients.
func (l *Ledger) sweep(image metadata.Reader, age time.Duration) {
	for t := range image.Topics() {
		l.mu.Lock()
		l.topic(t.ID, age)
		l.mu.Unlock()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, t := range l.topics {
		// Requests get their turn here. They only add topics, which a range over a map tolerates. The image is read again, since
		// such a topic can be newer than the one above.
		l.mu.Unlock()
		exists := l.image().Topic(id) != nil
		l.mu.Lock()
		l.expire(id, t, exists, age)
	}
}

func (l *Ledger) expire(id uuid.UUID, t *topic, exists bool, age time.Duration) {
	l.clients -= len(t.clients)
	if !exists {
		delete(l.topics, id)
		return
	}
	t.clients = slices.DeleteFunc(t.clients, func(c clientUse) bool { return age-c.latest() > clientsKeptFor })
	if cap(t.clients) > 2*max(len(t.clients), assuredClients) {
		t.clients = slices.Clone(t.clients)
	}
	l.clients += len(t.clients)
	if age-t.crowded > clientsKeptFor {
		t.crowded = 0
	}
}
