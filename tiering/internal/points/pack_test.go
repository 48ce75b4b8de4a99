package points

import (
	"bytes"
	"context"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// trimmedNode leads a topic that has been trimmed to its end. Its hold has the same batches in each partition.
type trimmedNode struct {
	storage.Node
	image   *metadata.Image
	log     []byte
	batches int64
	lost    bool
}

func (n *trimmedNode) Image() *metadata.Image             { return n.image }
func (n *trimmedNode) Await(context.Context, int64) error { return nil }

func (n *trimmedNode) ReadHeld(_ context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error) {
	size := int64(len(n.log)) / n.batches
	return &storagev1.ReadHeldResponse{Records: n.log[req.GetOffset()*size:][:size], Lost: n.lost}, nil
}

func (n *trimmedNode) Fetch(context.Context, *storage.FetchRequest) (*storage.FetchResult, error) {
	return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{Error: errcode.OffsetOutOfRange}}}, nil
}

func (n *trimmedNode) DescribeTier(context.Context, *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{{LogStartOffset: n.batches}}}, nil
}

// packing is a site whose steps pack does.
type packing struct {
	*site
	node  *trimmedNode
	topic cutTopic
}

func newPacking(t *testing.T, partitions int32, batches, recordBytes int) *packing {
	id := uuid.Random()
	p := &packing{site: newSite(t, day*minute), topic: cutTopic{Topic: Topic{Name: "orders", ID: id}}}
	records := []metarecord.Record{&metarecord.RegisterBrokerRecord{}, &metarecord.TopicRecord{Name: "orders", TopicID: id}}
	for number := range partitions {
		records = append(records, &metarecord.PartitionRecord{TopicID: id, PartitionID: number, Replicas: []int32{0}, ISR: []int32{0}})
		p.topic.logs = append(p.topic.logs, cutLog{TierDescription: &storagev1.TierDescription{
			HighWatermark: int64(batches), Held: true, Epochs: []*storagev1.EpochStart{{}},
		}})
	}
	delta, err := metadata.Empty("cluster").Apply(int64(len(records)), 1, records...)
	succeed(t, err)
	_, _, log := storetest.Batches(t, id, 0, batches, recordBytes)
	p.node = &trimmedNode{image: delta.Image(), log: log, batches: int64(batches)}
	return p
}

// attempt cuts, and does the first step.
func (p *packing) attempt() (*draft, error) {
	e := &Env{Bucket: p.bucket, Metadata: p.node, Nodes: func(int32) (storage.Node, error) { return p.node, nil }}
	d := p.draft([]cutTopic{p.topic})
	s := step{req: d.nextStep(0)}
	s.packed, s.err = e.pack(p.t.Context(), s.req)
	return d, s.applyTo(d, time.Now())
}

func (p *packing) expectWhole(point *Point) {
	for number, l := range point.Topics[0].Logs {
		var got []byte
		for _, piece := range l.Pieces {
			data, err := p.bucket.Read(p.t.Context(), piece)
			succeed(p.t, err)
			got = append(got, data...)
		}
		if !bytes.Equal(got, p.node.log) || point.Doubt != "" {
			p.t.Fatalf("partition %d: got %d bytes and the doubt %q, want the log's %d", number, len(got), point.Doubt, len(p.node.log))
		}
	}
}

func TestAnotherWriterGoesOnFromAnInterruptedCopy(t *testing.T) {
	p := newPacking(t, 1, 16, 1<<20)
	p.store.refuses = func(op string) bool { return op == "put" && p.store.putBytes > 0 }
	d, err := p.attempt()
	if got := d.progress(); err == nil || got.Percent != 75 || got.Bytes != p.store.putBytes || got.PartitionsLeft != 1 {
		t.Fatalf("got %v and %+v, want a failure after the first of two packs", err, got)
	}
	if !objectstore.IsRefusal(err) {
		t.Errorf("got %#v, want the store's refusal, by which the writer recognizes a full store", err)
	}
	p.store.refuses = func(string) bool { return false }
	succeed(t, p.chain.save(t.Context(), d.checkpoint(p.now.Time()), p.upkeep()))
	p.restart()
	d, err = p.attempt()
	succeed(t, err)
	p.expectWhole(p.finish(d))
	if p.store.putBytes > 17<<20 {
		t.Errorf("got %d MiB of uploads for 16 MiB of records", p.store.putBytes>>20)
	}
}

func TestSmallRunsShareAPackInTheOrderOfTheirPartitions(t *testing.T) {
	p := newPacking(t, 50, 3, 100)
	d, err := p.attempt()
	succeed(t, err)
	point := p.finish(d)
	p.expectWhole(point)
	logs := point.Topics[0].Logs
	for number := 1; number < len(logs); number++ {
		if before, piece := logs[number-1].Pieces[0], logs[number].Pieces[0]; piece.Key != before.Key || piece.Position < before.Position {
			t.Fatalf("partition %d has %+v, want it behind %+v", number, piece, before)
		}
	}
}

func TestACopyThatADeletionOvertakesIsNotAtomic(t *testing.T) {
	p := newPacking(t, 1, 3, 100)
	p.node.lost = true
	d, err := p.attempt()
	succeed(t, err)
	if point := p.finish(d); point.Doubt == "" || point.Topics[0].Logs[0].Start != 3 {
		t.Errorf("got %+v, want a doubt and a log that starts at 3", point)
	}
}
