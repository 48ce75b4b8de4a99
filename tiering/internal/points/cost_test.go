package points

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	hour = 60
	day  = 24 * hour
)

// load is a steady load on synthetic logs, in which an offset stands for a byte. A point is written every minute, and kept for a day.
type load struct {
	partitions, busy int
	// bytes is what a busy partition gets in a minute on average. It keeps that for keptMinutes, until it is tiered or expires.
	bytes, keptMinutes int64
	minutes            int
	// scale says that each partition stands for so many, which divides the bound on pieces.
	scale int
	// tenants gives each topic three partitions and a tenant of its own.
	tenants bool
}

// topicAt returns the name of the topic that begins with a partition, if one does.
func (l load) topicAt(partition int) (string, bool) {
	if l.tenants {
		return fmt.Sprintf("_t%06d-orders", partition), partition%3 == 0
	}
	return fmt.Sprintf("topic-%06d", partition), partition%50 == 0
}

// cost is what the points of a load have uploaded.
type cost struct {
	produced, uploaded int64
	// points and manifests have the bytes of each point, and of its manifest and index, sorted.
	points, manifests []int64
	mostPieces        int
}

func (c cost) perByte() float64 { return float64(c.uploaded) / float64(c.produced) }
func (c cost) peak() float64 {
	return float64(slices.Max(c.points)) / float64(c.points[len(c.points)/2])
}
func (c cost) usualManifest() int64 { return c.manifests[len(c.manifests)/2] }

func (l load) run(s *site) (c cost) {
	s.maxPieces = maxSharedPieces / max(1, l.scale)
	random := rand.New(rand.NewPCG(1, 2))
	ends := make([]int64, l.partitions)
	for point := range l.minutes {
		var topics []cutTopic
		for i := range ends {
			if i < l.busy || point == 0 {
				added := l.bytes/2 + random.Int64N(l.bytes)
				ends[i] += added
				c.produced += added
			}
			if name, begins := l.topicAt(i); begins {
				topics = append(topics, cutTopic{Topic: Topic{Name: name, ID: uuid.UUID{1, byte(i), byte(i >> 8)}}})
			}
			t := &topics[len(topics)-1]
			t.logs = append(t.logs, cutLog{node: int32(i % 3), TierDescription: &storagev1.TierDescription{
				HighWatermark: ends[i], LogStartOffset: max(0, ends[i]-l.keptMinutes*l.bytes), Epochs: []*storagev1.EpochStart{{}}, Held: true,
			}})
		}
		d := s.draft(topics)
		var packed int64
		for _, node := range d.nodes() {
			for req := d.nextStep(node); req != nil; req = d.nextStep(node) {
				resp, size := s.packSizes(req, random)
				packed += size
				succeed(s.t, d.apply(req, resp, s.now.Time()))
			}
		}
		s.store.putBytes = 0
		succeed(s.t, s.commit(s.finish(d)))
		c.uploaded += packed + s.store.putBytes
		c.points = append(c.points, packed+s.store.putBytes)
		c.manifests = append(c.manifests, s.store.putBytes)
		pieces := 0
		for _, t := range s.chain.last.Topics {
			for _, log := range t.Logs {
				pieces += len(log.Pieces)
			}
		}
		c.mostPieces = max(c.mostPieces, pieces)
		if point%hour == 0 {
			succeed(s.t, s.beginSweep()())
		}
	}
	slices.Sort(c.points)
	slices.Sort(c.manifests)
	return c
}

// packSizes lays the ranges out as Pack does, in packs without bytes, and returns their size.
func (s *site) packSizes(req *tieringv1.PackRequest, random *rand.Rand) (_ *tieringv1.PackResponse, total int64) {
	resp := new(tieringv1.PackResponse)
	shared := map[tenant.Prefix]string{}
	for _, r := range req.GetRanges() {
		owner := tenant.PrefixOf(r.GetTopic())
		result := &tieringv1.PackedRange{NextOffset: r.GetFromOffset()}
		resp.Ranges = append(resp.Ranges, result)
		for result.NextOffset < r.GetEndOffset() {
			size := min(r.GetEndOffset()-result.NextOffset, maxPackBytes-fetchBytes)
			result.NextOffset += size
			piece := &tieringv1.PackedPiece{SizeBytes: size, Crc32C: random.Uint32(), NextOffset: result.NextOffset}
			var header int64
			if r.GetEndOffset()-r.GetFromOffset() >= ownBytes {
				piece.Key = packKey(topicsFolder+r.GetTopic()+"/", ID(req.GetPoint()), uuid.UUID(r.GetTopicId()))
			} else {
				if shared[owner] == "" {
					shared[owner] = packKey(sharedFolderOf(owner), ID(req.GetPoint()), uuid.Zero)
				}
				piece.Key = shared[owner]
				header = int64(headerBytes + len(r.GetTopic()))
			}
			piece.Position = s.grow(piece.Key, header+size) + header
			if piece.Position+size >= maxPackBytes {
				delete(shared, owner)
			}
			total += header + size
			result.Pieces = append(result.Pieces, piece)
		}
	}
	return resp, total
}

func TestCopyingAgainIsCheapAndSpread(t *testing.T) {
	c := load{partitions: 200, busy: 200, bytes: 100_000, keptMinutes: day, minutes: 3 * hour}.run(newSite(t, day*minute))
	if c.perByte() > 1.5 || c.peak() > 3 {
		t.Errorf("got %.2f bytes for each and a peak of %.1f times the usual point, want at most 1.5 and 3", c.perByte(), c.peak())
	}
}

func TestPiecesStayBounded(t *testing.T) {
	const scale = 250
	c := load{partitions: 200, busy: 200, bytes: 10_000, keptMinutes: day, minutes: 5 * hour, scale: scale}.run(newSite(t, day*minute))
	if c.mostPieces > maxSharedPieces/scale || c.peak() > 3 {
		t.Errorf("got %d pieces and a peak of %.1f times the usual point, want at most %d and 3", c.mostPieces, c.peak(), maxSharedPieces/scale)
	}
}

func TestIdlePartitionsAddNothingToAUsualManifest(t *testing.T) {
	l := load{partitions: 10, busy: 10, bytes: 1000, keptMinutes: day, minutes: 20}
	few := l.run(newSite(t, day*minute)).usualManifest()
	l.partitions = 3000
	if many := l.run(newSite(t, day*minute)).usualManifest(); many > few+few/10 {
		t.Errorf("got %d bytes with 3,000 partitions, and %d with only the ten busy ones", many, few)
	}
}

// peakMiB returns the most memory that the process has had from the system during some work.
func peakMiB(work func()) float64 {
	debug.FreeOSMemory()
	stop := make(chan struct{})
	result := make(chan uint64)
	go func() {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		for most := uint64(0); ; {
			metrics.Read(samples)
			most = max(most, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-stop:
				result <- most
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	work()
	close(stop)
	return float64(<-result) / (1 << 20)
}

// BenchmarkPoints plans, indexes, sweeps and reads points. The records themselves are not moved.
func BenchmarkPoints(b *testing.B) {
	const input = 60 * 100 << 20 // 100 MiB/s.
	for _, c := range []struct {
		name string
		load
	}{
		{"5000/4h", load{partitions: 5000, busy: 5000, bytes: input / 5000, keptMinutes: day, minutes: 4 * hour}},
		{"50000/3h", load{partitions: 50_000, busy: 50_000, bytes: input / 50_000, keptMinutes: day, minutes: 3 * hour}},
		{"50000/500-busy", load{partitions: 50_000, busy: 500, bytes: input / 50_000, keptMinutes: day, minutes: 70}},
		{"1000-tenants", load{partitions: 3000, busy: 3000, tenants: true, bytes: 10 << 10, keptMinutes: day, minutes: hour}},
		{"5000-scaled/3d/kept-12h", load{partitions: 100, busy: 100, scale: 50, bytes: input / 5000, keptMinutes: 12 * hour, minutes: 3 * day}},
		{"5000-scaled/3d/kept-1d", load{partitions: 100, busy: 100, scale: 50, bytes: input / 5000, keptMinutes: day, minutes: 3 * day}},
		{"5000-scaled/3d/kept-7d", load{partitions: 100, busy: 100, scale: 50, bytes: input / 5000, keptMinutes: 7 * day, minutes: 3 * day}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				s := newSite(b, day*minute)
				s.store.dir = b.TempDir()
				var got cost
				b.ReportMetric(peakMiB(func() { got = c.run(s) }), "writer-MiB")
				s.chain = nil
				b.ReportMetric(peakMiB(s.restart), "reader-MiB")
				b.ReportMetric(got.perByte(), "uploaded/byte")
				b.ReportMetric(got.peak(), "largest/usual")
				b.ReportMetric(float64(got.usualManifest())/1024, "manifest-KiB")
				b.ReportMetric(float64(slices.Max(got.manifests))/1024, "snapshot-KiB")
				b.ReportMetric(float64(got.mostPieces), "pieces")
				b.ReportMetric(float64(s.store.uploads*hour)/float64(c.minutes), "objects/hour")
			}
		})
	}
}
