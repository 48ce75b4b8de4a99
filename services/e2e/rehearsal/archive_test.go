package rehearsal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
)

const (
	archiveTopic = "media.archive"
	recordBytes  = 64 << 10
	// slowRate is the bytes per second of the archive once it has its size, so that a slow run does not fill the disk.
	slowRate = 512 << 10
	// lateAfter is how long the archive's writer likes to wait for an acknowledgement.
	lateAfter = 5 * time.Second
)

// archiveSize counts bytes before compression. The writer keeps its rate per second until the archive has them.
type archiveSize struct {
	partitions  int
	bytes, rate int64
}

// archiveTask is the argument of testdata/archive.py.
type archiveTask struct {
	// Action is "write" or "read".
	Action      string
	Config      map[string]any
	Starts      offsets
	RecordBytes int
	LateSeconds float64
	// A writer sends BulkRate bytes a second until the topic has BulkBytes. It then goes on at LaterRate, or ends if that is 0.
	BulkBytes, BulkRate, LaterRate int64
	// oldClient chooses librdkafka 2.4, which sends the requests for all nodes at one address over one connection.
	oldClient bool
}

// archiveReport says how far records were acknowledged, or read and checked.
type archiveReport struct {
	Ends          offsets
	Records, Late int
	// Queued are the records that a writer has produced, and that are not acknowledged yet.
	Queued   int
	received time.Time
}

// archiveClient is a running archive.py.
type archiveClient struct {
	*process
	mu      sync.Mutex
	reports []archiveReport
}

// reportAt returns the last report up to a time, or else the client's start.
func (c *archiveClient) reportAt(at time.Time) archiveReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := len(c.reports) - 1
	for c.reports[i].received.After(at) {
		i--
	}
	return c.reports[i]
}

func (c *archiveClient) latest() archiveReport { return c.reportAt(time.Now()) }

// awaitNoBacklog returns once a writer has a few bursts queued at most.
func (c *archiveClient) awaitNoBacklog(t testing.TB) {
	const fewRecords = 64
	since := time.Now()
	await(t, "the archive's writer to catch up", func() error {
		if report := c.latest(); report.received.Before(since) || report.Queued > fewRecords {
			return fmt.Errorf("it had %d records queued at %s", report.Queued, report.received.Format(time.TimeOnly))
		}
		return nil
	})
}

// archive is a tiered topic with a writer and a reader that use librdkafka.
type archive struct {
	machine
	tenant           tenant
	size             archiveSize
	writing, reading progress
	// ends is where the next writer begins.
	ends           offsets
	writer, reader *archiveClient
}

func newArchive(t testing.TB, r *rehearsal) application {
	size := r.archiveSize
	r.media.admin.run(t, "topics create %s -p %d -c remote.storage.enable=true -c segment.bytes=16777216 -c local.retention.ms=%d",
		archiveTopic, size.partitions, chosenScale().localRetention.Milliseconds())
	return &archive{machine: r.machine, tenant: r.media, size: size, ends: offsets{archiveTopic: make([]int64, size.partitions)}}
}

func (a *archive) startClient(t testing.TB, name string, task archiveTask, p *progress) *archiveClient {
	task.RecordBytes = recordBytes
	task.LateSeconds = lateAfter.Seconds()
	maps.Copy(task.Config, a.tenant.app.librdkafka())
	argument, err := json.Marshal(task)
	testkit.Must(t, err)
	c := &archiveClient{reports: []archiveReport{{Ends: task.Starts}}}
	cmd := exec.Command(tool("serializers/bin/python"), "testdata/archive.py", string(argument))
	if task.oldClient {
		cmd.Env = append(os.Environ(), "PYTHONPATH="+tool("old-librdkafka"))
	}
	c.process = a.start(t, name, cmd, func(line string) {
		next := archiveReport{received: time.Now()}
		if err := json.Unmarshal([]byte(line), &next); err != nil {
			t.Errorf("%s has printed %q: %v", name, line, err)
			return
		}
		p.add(next.Records - c.latest().Records)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reports = append(c.reports, next)
	})
	return c
}

func writeTask(starts offsets, size, rate int64) archiveTask {
	config := map[string]any{"enable.idempotence": true, "compression.type": "lz4", "linger.ms": 50}
	return archiveTask{Action: "write", Config: config, Starts: starts, BulkBytes: size, BulkRate: rate}
}

// readTask reads the partitions that have an offset in ends, from their beginnings.
func readTask(ends offsets) archiveTask {
	starts := offsets{}
	for topic, partitions := range ends {
		starts[topic] = make([]int64, len(partitions))
	}
	config := map[string]any{
		"group.id": "media.readers", "enable.auto.commit": false, "auto.offset.reset": "error",
		"fetch.min.bytes": 1 << 20, "fetch.wait.max.ms": 2000, "fetch.queue.backoff.ms": 50,
	}
	return archiveTask{Action: "read", Config: config, Starts: starts}
}

func (a *archive) launch(t testing.TB) {
	a.reader = a.startClient(t, "archive-reader", readTask(a.ends), &a.reading)
}

func (a *archive) feed(t testing.TB) {
	task := writeTask(a.ends, a.size.bytes, a.size.rate)
	task.LaterRate = slowRate
	a.writer = a.startClient(t, "archive-writer", task, &a.writing)
	a.writing.awaitMore(t, a.writer.ended)
}

// awaitSize waits until the archive is as large as it should be.
func (a *archive) awaitSize(t testing.TB) {
	awaitWithin(t, time.Duration(a.size.bytes/a.size.rate)*time.Second+chosenScale().patience, "the archive to fill", func() error {
		testkit.Must(t, a.writer.ended())
		if size := int64(a.writing.count()) * recordBytes; size < a.size.bytes {
			return fmt.Errorf("got %d bytes, want %d", size, a.size.bytes)
		}
		return nil
	})
}

func (a *archive) results() []result {
	return []result{{"archive's writer", &a.writing, a.settleWriter}, {"archive's reader", &a.reading, a.settleReader}}
}

func (a *archive) settleWriter(t testing.TB) string {
	a.writer.stop(t, syscall.SIGTERM)
	a.ends = a.writer.latest().Ends
	testkit.Must(t, compareEnds(a.list(t, (*kadm.Client).ListEndOffsets), a.ends, a.ends))
	return fmt.Sprintf("%d partitions", len(a.ends[archiveTopic]))
}

func (a *archive) settleReader(t testing.TB) string {
	return awaitRead(t, a.reader, &a.reading, a.writer.latest().Ends)
}

func awaitRead(t testing.TB, reader *archiveClient, p *progress, ends offsets) string {
	p.awaitExact(t, reader.ended, func() error { return compareEnds(reader.latest().Ends, ends, ends) })
	return fmt.Sprintf("%d MiB", reader.latest().Records*recordBytes>>20)
}

// list returns one kind of offset for all partitions of the archive.
func (a *archive) list(t testing.TB, kind func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)) offsets {
	admin := kadm.NewClient(a.tenant.app.client(t))
	defer admin.Close()
	var listed kadm.ListedOffsets
	await(t, "the archive's partitions to have leaders", func() (err error) {
		listed, err = kind(admin, t.Context(), archiveTopic)
		return errors.Join(err, listed.Error())
	})
	all := make([]int64, len(listed[archiveTopic]))
	listed.Each(func(o kadm.ListedOffset) { all[o.Partition] = o.Offset })
	return offsets{archiveTopic: all}
}

// checkTiered demands that the beginning of each partition is only in the store.
func (a *archive) checkTiered(t testing.TB) string {
	var starts []int64
	await(t, "local retention", func() error {
		starts = a.list(t, (*kadm.Client).ListLocalLogStartOffsets)[archiveTopic]
		if slices.Min(starts) <= 0 {
			return fmt.Errorf("partition %d still has its first record on disk", slices.Index(starts, slices.Min(starts)))
		}
		return nil
	})
	var records int64
	for _, start := range starts {
		records += start
	}
	return fmt.Sprintf("%d MiB", records*recordBytes>>20)
}

// checkSmallReader reads a part of the archive together with a topic that is not tiered, as an old client with little memory.
func (a *archive) checkSmallReader(t testing.TB) string {
	const (
		topic      = "media.catalog"
		partitions = 24
		size       = 48 << 20
		fetchBytes = 1 << 20
	)
	a.tenant.admin.run(t, "topics create %s -p %d", topic, partitions)
	writer := a.startClient(t, "catalog-writer", writeTask(offsets{topic: make([]int64, partitions)}, size, size/2), &progress{})
	writer.awaitSuccess(t)
	ends := offsets{topic: writer.latest().Ends[topic], archiveTopic: a.ends[archiveTopic][:partitions]}
	task := readTask(ends)
	task.oldClient = true
	task.Config["fetch.min.bytes"] = 1
	task.Config["fetch.wait.max.ms"] = 500
	task.Config["fetch.max.bytes"] = fetchBytes
	task.Config["receive.message.max.bytes"] = fetchBytes + 64<<10 // The rest is ample for a response's other fields.
	var reading progress
	reader := a.startClient(t, "small-reader", task, &reading)
	defer reader.kill()
	return awaitRead(t, reader, &reading, ends)
}

func (a *archive) kill() {
	a.writer.kill()
	a.reader.kill()
}

func (a *archive) rewind(t testing.TB, point time.Time) {
	a.ends = a.list(t, (*kadm.Client).ListEndOffsets)
	testkit.Must(t, compareEnds(a.ends, a.writer.reportAt(point).Ends, a.ends))
}
