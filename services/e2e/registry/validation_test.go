package registry

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func batchOf(t *testing.T, codec recordbatch.Compression, values ...[]byte) []byte {
	options := recordbatch.NewOptions()
	options.Codec = codec
	b := recordbatch.NewBuilder(recordbatch.NewCodecs(), options)
	for _, value := range values {
		b.Append(time.Now().UnixMilli(), []byte("any key"), value)
	}
	batch, err := b.Build()
	must(t, err)
	return batch
}

// send sends one batch, without retries.
func send(t *testing.T, client *kgo.Client, topic string, batch []byte) kmsg.ProduceResponseTopicPartition {
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(wait.Context(t), client)
	must(t, err)
	resp, err := (&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: metadata.Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}).RequestWith(wait.Context(t), client.SeedBrokers()[0])
	must(t, err)
	return resp.Topics[0].Partitions[0]
}

func TestARefusalNamesTheRecordsAndTheReasonsInCI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	client := c.NewClient()
	id := c.register("orders-value", "amount")
	other := c.register("refunds-value", "other")
	c.CreateTopic("orders", 1, 1, "value.payload.validation=true")
	for _, codec := range []recordbatch.Compression{recordbatch.None, recordbatch.Gzip, recordbatch.Snappy, recordbatch.LZ4, recordbatch.Zstd} {
		got := send(t, client, "orders", batchOf(t, codec, framed(id, 2), nil, []byte("text"), framed(other, 2), framed(id)))
		var reasons string
		for _, e := range got.ErrorRecords {
			reasons += fmt.Sprintln(e.RelativeOffset, *e.ErrorMessage)
		}
		lines := strings.Split(reasons, "\n")
		if got.ErrorCode != kerr.InvalidRecord.Code || len(lines) != 4 || !strings.Contains(*got.ErrorMessage, "Record 2") {
			t.Fatalf("%v: got the code %d and\n%swant INVALID_RECORD for three records", codec, got.ErrorCode, reasons)
		}
		for i, want := range []string{"names no schema", "not a version of subject 'orders-value'", "field amount"} {
			if !strings.HasPrefix(lines[i], fmt.Sprint(i+2)) || !strings.Contains(lines[i], want) {
				t.Errorf("%v: got %q, want record %d and %q", codec, lines[i], i+2, want)
			}
		}
		if got := send(t, client, "orders", batchOf(t, codec, framed(id, 2), nil)); got.ErrorCode != 0 || got.BaseOffset != 2*int64(codec) {
			t.Errorf("%v: got %+v, want the batch right after the last good one", codec, got)
		}
	}
	damaged := batchOf(t, recordbatch.None, framed(id, 2))
	damaged[len(damaged)-3]++
	if got := send(t, client, "orders", damaged); got.ErrorCode != kerr.CorruptMessage.Code {
		t.Errorf("a damaged batch: got the code %d, want CORRUPT_MESSAGE", got.ErrorCode)
	}

	c.CreateTopic("refunds", 1, 1, "confluent.value.schema.validation=true")
	for size, want := range map[int]int16{4 << 20: 0, 33 << 20: kerr.InvalidRecord.Code} {
		if got := send(t, client, "refunds", batchOf(t, recordbatch.Zstd, framed(other, make([]byte, size)...))); got.ErrorCode != want {
			t.Errorf("%d bytes of zeros: got the code %d, want %d", size, got.ErrorCode, want)
		}
	}
}

func TestAnIdempotentProducerGoesOnAfterARefusal(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	client := c.NewClient(kgo.ConsumeTopics("orders"))
	id := c.register("orders-value", "amount")
	c.CreateTopic("orders", 1, 1, "confluent.value.schema.validation=true")
	for n := range byte(3) {
		if err := produce(t, client, "orders", []byte("text")); !errors.Is(err, kerr.InvalidRecord) {
			t.Fatalf("got %v, want INVALID_RECORD", err)
		}
		must(t, produce(t, client, "orders", framed(id, n)))
	}
	var got []byte
	for len(got) < 3 {
		fetches := client.PollFetches(wait.Context(t))
		must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, r.Value[5:]...) })
	}
	if !bytes.Equal(got, []byte{0, 1, 2}) {
		t.Errorf("got the payloads %v, want 0, 1 and 2", got)
	}
}

func TestAMirrorIsReadOnlyAndThenSkipsIDs(t *testing.T) {
	slots.Parallel(t)
	east := start(t, nil)
	west := start(t, nil)
	id := east.register("orders-value", "copied")
	east.CreateTopic("orders", 1, 1, "confluent.value.schema.validation=true")
	west.Run("links create east --topics orders --source " + east.Bootstrap)
	west.Run("mirrors list --link east --wait")
	wait.For(t, "the config to follow", func() bool { return strings.Contains(west.Run("topics describe orders"), "schema.validation") })
	if got := west.Shell().Run("chancery mirrors promote orders --execute"); !strings.Contains(got, "no subject 'orders-value'") {
		t.Fatalf("got\n%swant a refusal that names the subject", got)
	}

	west.Run("links create schemas --topics _schemas --source " + east.Bootstrap)
	west.await(fmt.Sprint("GET /schemas/ids/", id), "", "copied")
	west.want("POST /subjects/orders-value/versions", avro("copied"), `"id":1`)
	west.want("POST /subjects/orders-value/versions", avro("early"), "a mirror until it is promoted")
	west.Run("mirrors promote orders --execute")
	must(t, produce(t, west.NewClient(), "orders", framed(id)))

	west.Run("mirrors failover _schemas --execute")
	stranded := east.register("orders-value", "stranded")
	if got := west.register("orders-value", "after"); got < stranded+100_000 || west.register("orders-value", "next") != got+1 {
		t.Errorf("got the id %d, want one far above the source's %d, and then the next", got, stranded)
	}
}
