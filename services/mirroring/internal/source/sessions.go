package source

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
)

// Same reports whether connections that were made for one version of a link serve another.
func Same(a, b *mirror.Link) bool {
	return a.Name == b.Name && slices.Equal(a.Source, b.Source) && a.Credentials == b.Credentials && a.SourceClusterID == b.SourceClusterID
}

// Session has the connections to a source for one user at a time, because a request that is cancelled ends its connection.
type Session struct {
	dir     string
	link    *mirror.Link
	client  *kgo.Client
	brokers map[string]*Broker
	expiry  *time.Timer
}

// Describe returns the source's metadata of some topics, and its brokers by id.
func (s *Session) Describe(ctx context.Context, topics ...string) (*kmsg.MetadataResponse, map[int32]*Broker, error) {
	resp, err := Metadata(ctx, s.client, s.link, MetadataRequest(topics...))
	if err != nil {
		return nil, nil, err
	}
	byID := map[int32]*Broker{}
	for _, b := range resp.Brokers {
		address := Address(b)
		if s.brokers[address] == nil {
			broker, err := OpenBroker(s.dir, s.link, address)
			if err != nil {
				return nil, nil, err
			}
			s.brokers[address] = broker
		}
		byID[b.NodeID] = s.brokers[address]
	}
	return resp, byID, nil
}

// Close ends the connections.
func (s *Session) Close() {
	s.client.Close()
	for _, b := range s.brokers {
		b.Close()
	}
}

// keepTime reaches a command's next report. It is short, because nobody notices when the source closes an idle connection.
const keepTime = time.Second

// Sessions spares a series of reports their logins, each of which takes seven round trips. It is safe for concurrent use.
type Sessions struct {
	mu     sync.Mutex
	idle   []*Session
	closed bool
}

// Take returns a session that was kept for the link, or a new one. The caller closes it, or gives it to Keep.
func (all *Sessions) Take(dir string, link *mirror.Link) (*Session, error) {
	if s := all.remove(func(s *Session) bool { return Same(s.link, link) }); s != nil {
		return s, nil
	}
	client, err := Open(dir, link)
	if err != nil {
		return nil, err
	}
	return &Session{dir: dir, link: link, client: client, brokers: map[string]*Broker{}}, nil
}

// Keep closes a session unless it is taken again soon.
func (all *Sessions) Keep(s *Session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		s.Close()
		return
	}
	all.idle = append(all.idle, s)
	s.expiry = time.AfterFunc(keepTime, func() {
		if all.remove(func(other *Session) bool { return other == s }) != nil {
			s.Close()
		}
	})
}

func (all *Sessions) remove(wanted func(*Session) bool) *Session {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.idle, wanted)
	if i < 0 {
		return nil
	}
	s := all.idle[i]
	s.expiry.Stop()
	all.idle = slices.Delete(all.idle, i, i+1)
	return s
}

// Close closes the sessions that are kept, now and later.
func (all *Sessions) Close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.closed = true
	for _, s := range all.idle {
		s.expiry.Stop()
		s.Close()
	}
	all.idle = nil
}
