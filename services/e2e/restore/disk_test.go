package restore

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const mib = 1 << 20

// replicaBytes returns the size of the records in the largest replica of a topic, with the files that await their removal.
func replicaBytes(p *testkit.Playground, topic string) (largest int64) {
	dirs, _ := filepath.Glob(filepath.Join(p.Dir(), "storage-*", "data", topic+"-[0-9]*"))
	for _, dir := range dirs {
		files, _ := os.ReadDir(dir)
		var size int64
		for _, file := range files {
			if info, err := file.Info(); err == nil && strings.Contains(file.Name(), ".log") {
				size += info.Size()
			}
		}
		largest = max(largest, size)
	}
	return largest
}

func (b *bucket) bytesOf(part string) (sum int64) {
	for _, o := range b.objects(part) {
		sum += o.Size
	}
	return sum
}

// restoreLongTopic restores a tiered topic with three replicas, whose uploads are slow. It returns the most that a replica had on its
// disk, and what points have uploaded meanwhile.
func restoreLongTopic(t testing.TB, segments, segmentBytes, localBytes int) (peak, packed int64) {
	b := newBucket(t)
	s, d, p := b.replicated(testkit.PlaygroundOptions{Zones: 3, Coordinators: 1, Tiering: 1},
		"log.retention.check.interval.ms=300000", "log.segment.delete.delay.ms=60000")
	s.create("archive", 1, "remote.storage.enable=true", "retention.ms=-1", fmt.Sprint("segment.bytes=", segmentBytes),
		fmt.Sprint("local.retention.bytes=", localBytes))
	const recordBytes = 250_000
	records := 0
	for range segments {
		for range segmentBytes / recordBytes {
			testkit.Must(t, s.writeToEach(t.Context(), "archive", 1, fmt.Append(nil, records), make([]byte, recordBytes)))
			records++
		}
	}
	wait.For(t, "the closed segments to be remote", func() bool { return len(b.objects(".seg")) >= segments-1 })
	at := s.awaitPoint()
	d.Script(func(op string, r *http.Request) s3.Fault {
		if op == "put" && strings.HasSuffix(r.URL.Path, ".seg") {
			return s3.Fault{FirstByteDelay: 150 * time.Millisecond}
		}
		return s3.Fault{}
	})

	packed = -b.bytesOf("/packs/")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var watching errgroup.Group
	watching.Go(func() error {
		for ticks := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-ticks {
			peak = max(peak, replicaBytes(p, "copy"))
		}
		return nil
	})
	s.run("topics", "restore", "archive", "--at", at, "--as", "copy", "--execute", "-c", "remote.copy.lag.ms=-1", "-c", "remote.copy.lag.bytes=-1")
	stop()
	testkit.Must(t, watching.Wait())
	s.awaitPoint()
	packed += b.bytesOf("/packs/")

	s.run("topics", "delete", "archive", "--purge") // It must take no object of the copy with it.
	restored := s.read("copy")
	for i, r := range restored {
		if string(r.Key) != fmt.Sprint(i) {
			t.Fatalf("record %d has the key %s", i, r.Key)
		}
	}
	if len(restored) != records {
		t.Fatalf("got %d records, want %d", len(restored), records)
	}
	return peak, packed
}

func TestARestoreKeepsToLocalRetention(t *testing.T) {
	slots.Parallel(t)
	const localBytes = 2 * mib
	peak, packed := restoreLongTopic(t, 20, mib, localBytes)
	if peak < localBytes || peak > localBytes+4*mib {
		t.Errorf("a replica had %d bytes, want the %d of local retention and at most four segments of 1 MiB", peak, localBytes)
	}
	if packed > 3*mib {
		t.Errorf("points have uploaded %d bytes, want only the active segment and their own metadata", packed)
	}
}

// BenchmarkTieredRestore restores a topic whose history is 16 times its local retention. Run it with -benchtime 1x.
func BenchmarkTieredRestore(bench *testing.B) {
	const segmentBytes = 2 * mib
	peak, packed := restoreLongTopic(bench, 64, segmentBytes, 4*segmentBytes)
	bench.ReportMetric(float64(peak)/segmentBytes-4, "segments-above-retention")
	bench.ReportMetric(float64(peak)/mib, "peak-MiB")
	bench.ReportMetric(float64(packed)/mib, "packed-MiB")
}

func TestAClusterThatIsLostDuringATopicsRestoreCompletesIt(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, d, process := b.single()
	old.create("archive", 1, "remote.storage.enable=true", "retention.ms=-1", fmt.Sprint("segment.bytes=", mib), "local.retention.bytes=1")
	const records = 16
	for range records {
		testkit.Must(t, old.writeToEach(t.Context(), "archive", 1, nil, make([]byte, mib/2-1000)))
	}
	at := old.awaitPoint()
	wait.For(t, "the closed segments to be remote", func() bool { return len(b.objects(".seg")) == records/2-1 })
	d.Script(func(op string, r *http.Request) s3.Fault {
		isFirst := strings.Contains(r.URL.Path, "/00000000000000000000-")
		return s3.Fault{Hang: op == "put" && strings.HasSuffix(r.URL.Path, ".seg") && !isFirst}
	})
	old.run("topics", "restore", "archive", "--at", at, "--as", "copy", "--execute", "--no-wait")
	wait.For(t, "the restore to wait for tiering", func() bool {
		return len(b.objects(".seg")) == records/2 && strings.Contains(old.run("recovery", "list", "copy", "-o", "json"), "awaits_uploads")
	})
	old.awaitPoint()
	process.Stop()

	s, _, _ := b.single("recovery.restore.nodes=1", b.checked())
	s.run("recovery", "confirm", "--force", "--execute")
	s.run("topics", "restore", "archive", "--as", "copy", "--execute")
	if got := len(s.read("copy")); got != records {
		t.Errorf("got %d records, want %d", got, records)
	}
}
