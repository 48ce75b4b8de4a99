package points

import (
	"context"
	"io"
	"log/slog"
	"strconv"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// These describe an archive with the default settings.
const (
	agedPartitions = 1000
	agedShards     = 50
	segmentRecords = 100_000
	// mostUnindexed segments collect in a shard's log, and an index object has up to mostIndexed.
	mostUnindexed, mostIndexed = 32, 2048
)

// downloads counts the bytes that are read from a bucket, of points and of segments.
type downloads struct {
	*storetest.Bucket
	points, segments int64
}

func (d *downloads) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	body, size, err := d.Bucket.Get(ctx, key, start, end)
	if _, isSegment := segmentobject.ParseKey("", "cluster", key); isSegment {
		d.segments += min(end, size) - start
	} else {
		d.points += min(end, size) - start
	}
	return body, size, err
}

// emptyNode leads empty logs, and accepts whatever a restore sends.
type emptyNode struct {
	storage.Node
	// starts has where each partition of the archive was told to begin.
	starts map[int32]int64
}

func (emptyNode) DescribeTier(context.Context, *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{{}}}, nil
}

func (n emptyNode) UpdateTier(_ context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	p := req.GetPartitions()[0]
	n.starts[p.GetPartition()] = p.GetRestoredStart().GetLocalLogStartOffset()
	return &storagev1.UpdateTierResponse{}, nil
}

func (emptyNode) Append(_ *storage.AppendRequest, done func(*storage.AppendResult)) {
	done(&storage.AppendResult{Partitions: []storage.PartitionAppendResult{{}}})
}

// agedRecords returns a partition's records halfway between two rewrites of its shard's log: its state, and half as many items again
// from later copies. It stores the last segment, whose indexes are as small as can be. No index object exists, so none can be read.
func agedRecords(b *testing.B, store *downloads, of kafka.TopicIDPartition, segments int64) (records []remotelog.Record) {
	segment := func(number int64) *remotelog.Segment {
		start := number * segmentRecords
		ms := 1.7e12 + number*3.6e6
		return &remotelog.Segment{
			Topic: "archive", Partition: of, ID: uuid.Random(), StartOffset: start, EndOffset: start + segmentRecords - 1,
			LeaderEpochs: []kafka.EpochStart{{StartOffset: start}}, MaxTimestampMs: ms, EventTimestampMs: ms, SizeBytes: 70 << 20,
			State: remotelog.CopyFinished, TxnIndexEmpty: true, CustomMetadata: (&segmentobject.Custom{TailBytes: 200_000}).Encode(),
		}
	}
	entry := func(number int64) remotelog.Entry {
		s := segment(number)
		return remotelog.Entry{Segment: s, State: s.State, EventTimestampMs: s.EventTimestampMs, CustomMetadata: s.CustomMetadata}
	}
	indexed := segments - 1 - int64(of.Partition%mostUnindexed)
	state := &remotelog.Change{Topic: "archive", Partition: of}
	for first := int64(0); first < indexed; first += mostIndexed {
		count := min(mostIndexed, indexed-first)
		state.Indexes = append(state.Indexes, &remotelog.Index{
			ID: uuid.Random(), Object: remotelog.IndexObject{Topic: "archive", Partition: of, ID: uuid.Random(), SizeBytes: 100 << 10},
			To: int32(count), State: remotelog.CopyFinished,
			Summary: remotestate.Summarize([]remotelog.Entry{entry(first), entry(first + count - 1)}, []kafka.EpochStart{{}}),
		})
	}
	for number := indexed; number < segments-1; number++ {
		state.Segments = append(state.Segments, entry(number))
	}
	records = append(records, state)
	// Each copy leaves two records. These have been indexed since, so they name no segment that counts.
	for range (len(state.Indexes) + len(state.Segments)) / 4 {
		s := segment(0)
		s.State = remotelog.CopyStarted
		records = append(records, s, &remotelog.SegmentUpdate{
			Topic: s.Topic, Partition: of, ID: s.ID, CustomMetadata: s.CustomMetadata, State: remotelog.DeleteStarted,
		})
	}

	last := segment(segments - 1)
	object := recordbatch.EmptyBatch(last.StartOffset, last.EndOffset, 0)
	crc := segmentobject.Checksum(object)
	tail, err := segmentobject.EncodeTail(last.ID, int64(len(object)), &objectstore.Indexes{BlockCRCs: []uint32{crc}, SegmentCRC: crc})
	succeed(b, err)
	last.SizeBytes = int32(len(object))
	last.CustomMetadata = (&segmentobject.Custom{TailBytes: uint32(len(tail)), SegmentCRC: crc}).Encode()
	store.Set(segmentobject.ByTopicID.Key("", "cluster", keeper.SegmentMetadata(&remotelog.Entry{Segment: last})), string(object)+string(tail))
	return append(records, last)
}

// agedPoint stores the packs of a point whose only records are in the remote segments of one topic.
func agedPoint(b *testing.B, bucket Bucket, store *downloads, segments int64) *Point {
	archive := Topic{Name: "archive", ID: uuid.Random(), Configs: map[string]string{"remote.storage.enable": "true"}}
	var builders [agedShards]*recordbatch.Builder
	for i := range builders {
		builders[i] = recordbatch.NewBuilder(recordbatch.NewCodecs(), recordbatch.NewOptions())
	}
	builders[0].Append(0, nil, remotelog.Append(nil, &remotelog.Past{Claim: remotelog.Claim{Number: 1}, Prefix: &bucket.Prefix}))
	for number := range int32(agedPartitions) {
		end := segments * segmentRecords
		archive.Logs = append(archive.Logs, Log{Base: end, End: end, Epochs: []kafka.EpochStart{{}}})
		for _, r := range agedRecords(b, store, kafka.TopicIDPartition{TopicID: archive.ID, Partition: number}, segments) {
			builders[hash.RemoteLogMetadataPartition(archive.ID, number, agedShards)].Append(0, nil, remotelog.Append(nil, r))
		}
	}
	shards := Topic{Name: internaltopic.RemoteLogMetadata, ID: uuid.Random()}
	for _, builder := range builders {
		end := int64(builder.Count())
		batch, err := builder.Build()
		succeed(b, err)
		piece, err := bucket.putPack(b.Context(), topicsFolder, 1, shards.ID, batch)
		succeed(b, err)
		piece.Next = end
		shards.Logs = append(shards.Logs, Log{End: end, Pieces: []Piece{piece}})
	}
	return &Point{ID: 1, Topics: []Topic{shards, archive}}
}

// BenchmarkRestoreDownloads fills the logs of a cluster with millions of remote segments.
//
//	go test ./tiering/internal/points -run '^$' -bench RestoreDownloads -benchtime 1x
func BenchmarkRestoreDownloads(b *testing.B) {
	for _, segments := range []int64{1e6, 1e7} {
		b.Run(strconv.FormatInt(segments, 10), func(b *testing.B) {
			store := &downloads{Bucket: new(storetest.Bucket)}
			bucket := Bucket{Store: storetest.Objects(b, store), ClusterID: "cluster"}
			p := agedPoint(b, bucket, store, segments/agedPartitions)
			var records []metarecord.Record
			for _, t := range p.Topics {
				records = append(records, &metarecord.TopicRecord{Name: t.Name, TopicID: t.ID})
				for number := range int32(len(t.Logs)) {
					records = append(records, &metarecord.PartitionRecord{TopicID: t.ID, PartitionID: number, Replicas: []int32{0}, ISR: []int32{0}})
				}
			}
			delta, err := metadata.Empty("cluster").Apply(int64(len(records)), 1, records...)
			succeed(b, err)
			node := emptyNode{starts: map[int32]int64{}}
			restorer := NewRestorer(&Env{
				Node: configdef.NewNode(nil), Bucket: bucket, Segments: storetest.Manager(b, store), Metadata: &trimmedNode{image: delta.Image()},
				Nodes: func(int32) (storage.Node, error) { return node, nil }, Logger: slog.New(slog.DiscardHandler),
			})

			_, _, err = bucket.FindMoves(b.Context(), p, nil)
			succeed(b, err)
			source := newReader(bucket, restorer.Segments, p)
			for _, t := range p.Topics {
				f := &filler{
					Restorer: restorer, state: &restore{topic: t.Name, done: make([]float64, len(t.Logs))}, from: mirror.Restore{Cluster: true},
					source: source, pieces: source.allPieces(), old: &t, id: t.ID,
				}
				for number := range int32(len(t.Logs)) {
					succeed(b, f.fill(b.Context(), number))
				}
			}
			for number, l := range p.topic("archive").Logs {
				if got := node.starts[int32(number)]; got != l.End {
					b.Fatalf("partition %d begins locally at offset %d, want %d", number, got, l.End)
				}
			}
			b.ReportMetric(float64(store.points+store.segments)/1e6, "MB")
			b.ReportMetric(float64(store.points)/1e6, "point-MB")
		})
	}
}
