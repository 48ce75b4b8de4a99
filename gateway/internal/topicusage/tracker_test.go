package topicusage

import (
	"context"
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// world has a tracker, the topic "a" with the id 1, and gateway 2.
type world struct {
	*Tracker
	t       testing.TB
	current *metadata.Image
	at      time.Time
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, current: metadata.Empty("c"), at: time.Now()}
	w.Tracker = New(func() metadata.Reader { return w.current }, func() time.Time { return w.at })
	w.after(0, &metarecord.TopicRecord{Name: "a", TopicID: uuid.UUID{1}}, registration(1))
	return w
}

func registration(start byte) metarecord.Record {
	return &metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 2, Epoch: int64(start), IncarnationID: uuid.UUID{start}}
}

func (w *world) after(pause time.Duration, records ...metarecord.Record) {
	w.at = w.at.Add(pause)
	for _, r := range records {
		delta, err := w.current.Apply(w.current.Offset()+1, 1, r)
		if err != nil {
			w.t.Fatal(err)
		}
		w.current = delta.Image()
	}
	w.Tick()
}

func (w *world) usage() report.TopicUsage {
	return w.Report(context.Background(), report.TopicsQuery{Topics: []string{"a"}}).Rows[0]
}

func TestTheKnownPeriod(t *testing.T) {
	for name, test := range map[string]struct {
		records []metarecord.Record
		want    float64
	}{
		"nothing happens":    {nil, 3660},
		"a gateway restarts": {[]metarecord.Record{registration(2)}, 60},
		"a gateway leaves":   {[]metarecord.Record{&metarecord.UnregisterServiceRecord{Kind: int8(metadata.Gateway), ID: 2, Epoch: 1}}, 60},
		"the topic is new": {[]metarecord.Record{
			&metarecord.RemoveTopicRecord{TopicID: uuid.UUID{1}}, &metarecord.TopicRecord{Name: "a", TopicID: uuid.UUID{2}},
		}, 60},
	} {
		w := newWorld(t)
		w.after(time.Hour, test.records...)
		w.after(time.Minute)
		if got := w.usage().KnownSeconds; got != test.want || len(w.topics) != 1 {
			t.Errorf("%s: got %v s and %d topics, want %v s and one", name, got, len(w.topics), test.want)
		}
	}
}

func TestRandomClientIDsReplaceOnlyTheirOwn(t *testing.T) {
	w := newWorld(t)
	w.Note(new(Conn), Client{"User:monthly", "job"}, uuid.UUID{1}, Read, w.at)
	for i := range 3 * maxClients {
		w.after(time.Second)
		w.Note(new(Conn), Client{"User:web", fmt.Sprint(i)}, uuid.UUID{1}, Write, w.at)
	}
	if got := w.usage(); len(got.Clients) != maxClients || got.Clients[0].ClientID != "job" || !got.MoreClients {
		t.Errorf("got %+v, want %d clients with the job, and more", got, maxClients)
	}
	w.after(clientsKeptFor + time.Hour)
	if got := w.usage(); w.clients != 0 || got.Clients != nil || got.Read == nil {
		t.Errorf("got %+v and a count of %d, want a last read and no clients", got, w.clients)
	}
}

func TestALinkIsListedButIsNoReader(t *testing.T) {
	w := newWorld(t)
	link := (&mirror.Link{Name: "east"}).ClientID()
	for _, id := range []string{link, link + ",zone=a"} {
		w.Note(new(Conn), Client{"User:standby", id}, uuid.UUID{1}, Read, w.at)
	}
	if got := w.usage(); got.UsedWithin(time.Hour) || got.LinkRead == nil || len(got.Clients) != 2 || got.Clients[0].Read == nil {
		t.Errorf("got %+v, want an unused topic that two clients of a link have read", got)
	}
	w.Note(new(Conn), Client{"User:standby", "app"}, uuid.UUID{1}, Read, w.at)
	if got := w.usage(); !got.UsedWithin(time.Hour) {
		t.Errorf("got %+v, want a topic that the link's user has read with another client", got)
	}
}

func TestARepeatedUseNeedsNeitherMemoryNorTheLedger(t *testing.T) {
	w := newWorld(t)
	var c Conn
	request := func() {
		for id := range byte(20) {
			w.Note(&c, Client{"User:a", "app"}, uuid.UUID{id}, Write, w.at)
		}
	}
	request()
	w.mu.Lock() // A request that took it would hang.
	repeated := testing.AllocsPerRun(10, request)
	w.mu.Unlock()
	renewed := testing.AllocsPerRun(10, func() {
		w.at = w.at.Add(report.UsageResolution)
		request()
	})
	if age := *w.usage().Write; repeated != 0 || renewed != 0 || age != 0 {
		t.Errorf("got %v and %v allocations, and a write %v s ago; want 0 for each", repeated, renewed, age)
	}
}

// BenchmarkNote has a connection on each processor, which sends a request every millisecond.
func BenchmarkNote(b *testing.B) {
	for _, topics := range []int{1, 100} {
		b.Run(fmt.Sprint("topics=", topics), func(b *testing.B) {
			w := newWorld(b)
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				var c Conn
				for i := 0; pb.Next(); i++ {
					w.Note(&c, Client{"User:a", "app"}, uuid.UUID{byte(i % topics)}, Write, w.at.Add(time.Duration(i)*time.Millisecond))
				}
			})
		})
	}
}
