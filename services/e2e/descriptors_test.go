package e2e_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startLimited runs "chancery all" with a file descriptor limit, and returns a function that kills it.
func startLimited(t *testing.T, limit int, dir, address string) (kill func()) {
	t.Helper()
	cmd := exec.Command("sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(limit),
		testkit.Binary(t), "all", "--data", dir, "--kafka-listen", address, "--set", "admin.listeners="+testkit.FreeAddress(t),
		// Without checkpoints, a restart recovers every segment.
		"--set", "log.flush.offset.checkpoint.interval.ms=3600000")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
		// The colon is how a failed system call appears.
		if logs := stderr.String(); t.Failed() || strings.Contains(logs, ": too many open files") {
			t.Errorf("want a broker that never runs out of descriptors, got this log:\n%s", logs)
		}
	})
	t.Cleanup(kill)
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("the broker exited before it was ready: %v", err)
	}
	return kill
}

// TestFileDescriptorLimit gives a broker more partitions, segments and connections than it has descriptors.
func TestFileDescriptorLimit(t *testing.T) {
	slots.Parallel(t)
	limit := testkit.NumberFromEnv(t, "CHANCERY_E2E_NOFILE", 200)
	partitions := limit * 3 / 2
	segments := limit * 3
	value := bytes.Repeat([]byte{'v'}, testkit.NumberFromEnv(t, "CHANCERY_E2E_SEGMENT_BYTES", 20_000))
	dir := t.TempDir()
	bootstrap := []string{testkit.FreeAddress(t)}
	kill := startLimited(t, limit, dir, bootstrap[0])
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	connect := func() *kgo.Client {
		return testkit.ClientOf(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ConsumeTopics("wide", "long"), kgo.FetchMaxWait(100*time.Millisecond), kgo.ConnIdleTimeout(10*time.Minute))
	}
	began := time.Now().Add(-24 * time.Hour)
	consume := func(client *kgo.Client, want int) {
		t.Helper()
		for got := 0; got < want; {
			fetches := client.PollRecords(ctx, want-got)
			if err := fetches.Err(); err != nil {
				t.Fatalf("consumed %d records, want %d: %v", got, want, err)
			}
			for r := range fetches.RecordsAll() {
				got++
				if r.Topic == "long" && !bytes.Equal(r.Value, value) {
					t.Fatalf("offset %d has %d bytes that differ from the %d produced", r.Offset, len(r.Value), len(value))
				}
			}
		}
	}
	lookUp := func(client *kgo.Client) {
		t.Helper()
		last := int64(segments - 1)
		found, err := kadm.NewClient(client).ListOffsetsAfterMilli(ctx, began.UnixMilli()+last*1000, "wide", "long")
		err = errors.Join(err, found.Error())
		if err != nil || found["long"][0].Offset != last {
			t.Fatalf("lookup by timestamp: offset %d, %v; want %d", found["long"][0].Offset, err, last)
		}
	}

	adm := testkit.AdminOf(t, bootstrap)
	adm.SetTimeoutMillis(120_000)
	testkit.CreateTopics(ctx, t, adm, int32(partitions), 1, nil, "wide")
	testkit.CreateTopics(ctx, t, adm, 1, 1, map[string]*string{"segment.ms": new("1")}, "long")
	client := connect()
	produce := func(records ...*kgo.Record) {
		t.Helper()
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatalf("produce: %v", err)
		}
	}
	// The client opens its connections before the flood.
	produce(&kgo.Record{Topic: "wide"})
	consume(client, 1)
	endOffsets(ctx, t, kadm.NewClient(client), "long")

	var flood []net.Conn
	for range 2 * limit {
		c, err := net.Dial("tcp", bootstrap[0])
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		flood = append(flood, c)
	}
	excess := flood[len(flood)-1]
	excess.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := excess.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("read on connection %d: %v, want it closed by the broker", len(flood), err)
	}

	var wide []*kgo.Record
	for p := range int32(partitions) {
		wide = append(wide, &kgo.Record{Topic: "wide", Partition: p, Value: make([]byte, 5000)})
	}
	produce(wide...)
	for i := range segments {
		produce(&kgo.Record{Topic: "long", Value: value, Timestamp: began.Add(time.Duration(i) * time.Second)})
	}
	consume(client, partitions+segments)
	lookUp(client)

	for _, c := range flood {
		c.Close()
	}
	wait.Within(ctx, t, "a new connection after the flood", func() (bool, error) { return testkit.ClientOf(t, bootstrap).Ping(ctx) == nil, nil })
	kill()
	startLimited(t, limit, dir, bootstrap[0])
	client = connect()
	lookUp(client)
	consume(client, 1+partitions+segments)
}
