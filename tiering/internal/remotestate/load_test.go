package remotestate

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// BenchmarkLoad replays the log of a shard with as many finished segments as an operation counts, in batches of 100 records as a
// busy owner writes them, and twice as many that have expired: what a start costs that reads everything.
//
//	go test ./tiering/internal/remotestate -run '^$' -bench Load -benchtime 1000000x
func BenchmarkLoad(b *testing.B) {
	var log [][]byte
	var logBytes int64
	builder := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
	held := 0
	flush := func() {
		batch, err := builder.Build()
		if err != nil {
			b.Fatal(err)
		}
		log = append(log, batch)
		logBytes += int64(len(batch))
		builder = recordbatch.NewBuilder(nil, recordbatch.NewOptions())
		held = 0
	}
	write := func(r remotelog.Record) {
		builder.Append(1000, nil, remotelog.Append(nil, r))
		held++
		if held == 100 {
			flush()
		}
	}
	for i := range 3 * b.N {
		id := uuid.UUID{1}
		binary.BigEndian.PutUint64(id[8:], uint64(i))
		p := kafka.TopicIDPartition{TopicID: uuid.UUID{2}, Partition: int32(i % 100)}
		at := int64(i) * 1000
		write(&remotelog.Segment{
			Topic: "orders", Partition: p, ID: id, StartOffset: at, EndOffset: at + 999, SizeBytes: 1 << 30, MaxTimestampMs: 1000, EventTimestampMs: 1000,
			LeaderEpochs: []kafka.EpochStart{{Epoch: 3, StartOffset: at}},
		})
		states := []remotelog.SegmentState{remotelog.CopyFinished}
		if i%3 > 0 {
			states = append(states, remotelog.DeleteStarted, remotelog.DeleteFinished)
		}
		for _, s := range states {
			u := &remotelog.SegmentUpdate{Topic: "orders", Partition: p, ID: id, State: s, EventTimestampMs: 2000}
			if s == remotelog.CopyFinished {
				u.CustomMetadata = make([]byte, 20)
			}
			write(u)
		}
	}
	flush()
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	b.ResetTimer()
	m := New()
	codecs := recordbatch.NewCodecs()
	for _, batch := range log {
		records := codecs.Records(batch, 1<<20)
		for records.Next() {
			r, ok, err := Codec{}.Decode(recordbatch.Header(batch), records.Record())
			if err != nil || !ok {
				b.Fatal(err)
			}
			m.Apply(r)
			m.Commit(time.Time{}, 0, r, nil)
		}
		if err := records.Err(); err != nil {
			b.Fatal(err)
		}
	}
	b.StopTimer()
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(logBytes)/float64(b.N), "log-B/op")
	b.ReportMetric((float64(after.HeapAlloc)-float64(before.HeapAlloc))/float64(b.N), "heap-B/op")
	runtime.KeepAlive(m)
	runtime.KeepAlive(log)
}

// BenchmarkPass is the bookkeeping of a pass that copies one segment of a partition that has many.
func BenchmarkPass(b *testing.B) {
	for _, segments := range []int64{1e4, 1e5, 1e6} {
		b.Run(fmt.Sprint(segments), func(b *testing.B) {
			m := New()
			key := kafka.TopicIDPartition{TopicID: uuid.UUID{2}}
			log := Log{Epochs: []kafka.EpochStart{{}}}
			add := func() {
				s := &remotelog.Segment{
					Partition: key, StartOffset: log.End, EndOffset: log.End, State: remotelog.CopyFinished,
					LeaderEpochs: []kafka.EpochStart{{StartOffset: log.End}},
				}
				binary.BigEndian.PutUint64(s.ID[:], uint64(log.End))
				m.Apply(s)
				m.Commit(time.Time{}, 0, s, nil)
				log.End++
			}
			for range segments {
				add()
			}
			m.partitions[key].look(key)
			b.ReportAllocs()
			for b.Loop() {
				add()
				view := m.partitions[key].look(key)
				line := LineageOf(view.Segments, &log)
				if gone, _ := Expire(&line, &log, Limits{Ms: -1, Bytes: -1}, 0, 0, nil); line.End != log.End || len(gone.Segments) > 0 {
					b.Fatalf("got the remote end %d and %d expired segments, want %d and none", line.End, len(gone.Segments), log.End)
				}
			}
		})
	}
}
