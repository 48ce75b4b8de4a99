package backlog

import (
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// model is a log whose records are dated by their offset, ten seconds apart.
type model struct {
	codecs  *recordbatch.Codecs
	batches [][]byte
	end     int64
	// aborted is keyed by the offset of the marker.
	aborted map[int64]storage.AbortedTransaction
	reads   int
}

func newModel() *model {
	return &model{codecs: recordbatch.NewCodecs(), aborted: map[int64]storage.AbortedTransaction{}}
}

func (m *model) append(producer int64, records, bytes int) (offsets []int64) {
	o := recordbatch.NewOptions()
	o.BaseOffset = m.end
	if producer > 0 {
		o.ProducerID = producer
		o.ProducerEpoch = 0
		o.BaseSequence = 0
		o.Transactional = true
	}
	b := recordbatch.NewBuilder(m.codecs, o)
	for range records {
		b.Append(m.end*10_000, nil, make([]byte, bytes))
		offsets = append(offsets, m.end)
		m.end++
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	m.batches = append(m.batches, batch)
	return offsets
}

func (m *model) finish(producer, first int64, abort bool) {
	if abort {
		m.aborted[m.end] = storage.AbortedTransaction{ProducerID: producer, FirstOffset: first}
	}
	batch := recordbatch.MarkerBatch(producer, 0, recordbatch.EndTxnMarker{}, 0)
	recordbatch.Header(batch).SetBaseOffset(m.end)
	m.batches = append(m.batches, batch)
	m.end++
}

func (m *model) read(from, to int64, maxBytes int) (got chunk, _ error) {
	m.reads++
	for _, b := range m.batches {
		if h := recordbatch.Header(b); h.LastOffset() >= from && h.BaseOffset() < to && len(got.data) < maxBytes {
			got.data = append(got.data, b...)
		}
	}
	for marker, t := range m.aborted {
		if marker >= from && t.FirstOffset < to {
			got.aborted = append(got.aborted, t)
		}
	}
	return got, nil
}

func TestCountMatchesWhatAConsumerReceives(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel()
		open := map[int64][]int64{}
		var visible []int64
		finish := func(producer int64) {
			if offsets := open[producer]; offsets != nil {
				abort := rapid.Bool().Draw(t, "abort")
				m.finish(producer, offsets[0], abort)
				if !abort {
					visible = append(visible, offsets...)
				}
				delete(open, producer)
			}
		}
		for _, step := range rapid.SliceOfN(rapid.Int64Range(0, 5), 1, 40).Draw(t, "steps") {
			switch n := rapid.IntRange(1, 4).Draw(t, "records"); step {
			case 0:
				visible = append(visible, m.append(0, n, 1)...)
			case 1, 2:
				open[step] = append(open[step], m.append(step, n, 1)...)
			case 3, 4:
				finish(step - 2)
			case 5:
				m.end += int64(n) // compacted
			}
		}
		finish(1)
		finish(2)
		from := rapid.Int64Range(0, m.end).Draw(t, "from")
		want := slices.DeleteFunc(visible, func(o int64) bool { return o < from })
		c := count{next: from, sparse: true}
		for c.extend(m.end, func(from, to int64, _ int) (chunk, error) {
			m.reads++
			if m.reads%5 == 0 {
				return chunk{}, errors.New("out of time")
			}
			return m.read(from, to, rapid.IntRange(1, 500).Draw(t, "bytes"))
		}, m.codecs) != nil {
			t.Log("resuming at", c.next)
		}
		if c.next != m.end || c.records != int64(len(want)) || len(want) > 0 && c.firstMs != slices.Min(want)*10_000 {
			t.Fatalf("got %+v, want the records %v up to %d", c, want, m.end)
		}
	})
}

func TestCountBoundsItsReads(t *testing.T) {
	for name, want := range map[string]struct {
		producer      int64
		abort         bool
		reads         int
		records, next int64
	}{
		"plain":     {0, false, 1, 12, 12},
		"committed": {1, false, 8, 8, 8},
		"aborted":   {1, true, 13, 0, 13},
	} {
		m := newModel()
		for range 12 {
			m.append(want.producer, 1, chunkBytes)
		}
		if want.producer > 0 {
			m.finish(want.producer, 0, want.abort)
		}
		var c count
		err := errors.Join(c.extend(m.end, m.read, m.codecs), c.extend(m.end, m.read, m.codecs))
		if err != nil || m.reads != want.reads || c.records != want.records || c.next != want.next {
			t.Errorf("%s: got %+v after %d reads (%v), want %+v", name, c, m.reads, err, want)
		}
	}
}
