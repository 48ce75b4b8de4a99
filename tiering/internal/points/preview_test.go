package points

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// interruptingMetadata has no topics, and lets something happen while it is read.
type interruptingMetadata struct {
	Metadata
	meanwhile func()
}

func (m interruptingMetadata) Image() *metadata.Image {
	m.meanwhile()
	return metadata.Empty("cluster")
}

func TestAJustDeletedTopicIsFoundWhileTheNextPointIsWritten(t *testing.T) {
	b := newTestBucket(t)
	orders := Topic{Name: "orders", ID: uuid.Random()}
	b.add(t, Point{ID: 100, Atomic: 100, Topics: []Topic{orders}})
	e := &Env{Bucket: b, Metadata: interruptingMetadata{meanwhile: func() {
		orders.To = ID(105).Time()
		b.add(t, Point{ID: 200, Parent: 100, Atomic: 200, Deleted: []Topic{orders}})
	}}}
	p, found, err := e.find(t.Context(), "orders", time.Time{})
	if err != nil || p.ID != 100 || found.ID != orders.ID {
		t.Errorf("got %+v in %+v and %v, want the topic in point 100", found, p, err)
	}
}
