package growth

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// bulk is a topic that gets 1 KiB records in uncompressed batches of 64 KiB, with four partitions in a request.
type bulk struct {
	name       string
	server     *single
	conn       *conn
	partitions []partition
	batch      []byte
	// turnBytes is how much it gets in one turn, and costs are the turns' CPU seconds per GiB.
	turnBytes int
	costs     []float64
}

func newBulk(s *single, name string, turnBytes int, value []byte, configs ...string) *bulk {
	s.CreateTopic(name, 4, 1, configs...)
	w := &bulk{name: name, server: s, conn: s.dial(), batch: batchOf(slices.Repeat([][]byte{value}, 63)...), turnBytes: turnBytes}
	for i := range int32(4) {
		w.partitions = append(w.partitions, partition{topic: name, index: i})
	}
	return w
}

func (w *bulk) turn() {
	sent := 0
	cpu := w.server.cpuSeconds()
	for ; sent < w.turnBytes; sent += len(w.batch) * len(w.partitions) {
		ok(w.server.t, w.conn.produceBatch(w.batch, w.partitions...))
	}
	w.costs = append(w.costs, (w.server.cpuSeconds()-cpu)/float64(sent)*(1<<30))
}

// sample is a schema of 20 strings, with a payload of about 1 KiB.
type sample struct {
	format, text string
	payload      []byte
}

func samples() (avro, protobuf, json sample) {
	var avroFields, protoFields, properties, members []string
	protobuf.payload = []byte{0}
	for i := range 20 {
		text := strings.Repeat("x", 48)
		avroFields = append(avroFields, fmt.Sprintf(`{"name":"f%d","type":"string"}`, i))
		avro.payload = append(binary.AppendVarint(avro.payload, int64(len(text))), text...)
		protoFields = append(protoFields, fmt.Sprintf("string f%d = %d;", i, i+1))
		protobuf.payload = append(append(binary.AppendUvarint(protobuf.payload, uint64(i+1)<<3|2), byte(len(text))), text...)
		properties = append(properties, fmt.Sprintf(`"f%d":{"type":"string"}`, i))
		members = append(members, fmt.Sprintf(`"f%d":%q`, i, text[:42]))
	}
	avro.format = "AVRO"
	avro.text = `{"type":"record","name":"R","fields":[` + strings.Join(avroFields, ",") + `]}`
	protobuf.format = "PROTOBUF"
	protobuf.text = `syntax = "proto3"; message R {` + strings.Join(protoFields, "") + `}`
	json = sample{"JSON", `{"type":"object","properties":{` + strings.Join(properties, ",") + `}}`, []byte("{" + strings.Join(members, ",") + "}")}
	return avro, protobuf, json
}

// BenchmarkValidation reports the CPU of bulk produce without validation, with checked ids, and with decoded payloads, as medians of
// five turns. CHANCERY_RELEASED_BINARY adds an earlier release without validation.
func BenchmarkValidation(b *testing.B) {
	const turns, turnBytes = 5, 256 << 20
	registry := testkit.FreeAddress(b)
	s := startProgram(b, "", "--set", "schema.registry.listeners="+registry)
	// framed takes the id that the schema must get.
	framed := func(topic string, id byte, with sample) []byte {
		body := fmt.Sprintf(`{"schemaType":%q,"schema":%q}`, with.format, with.text)
		resp, err := http.Post("http://"+registry+"/subjects/"+topic+"-value/versions", "application/json", strings.NewReader(body))
		ok(b, err)
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			b.Fatalf("register the schema of %s: got %s, want 200", topic, resp.Status)
		}
		return append([]byte{0, 0, 0, 0, id}, with.payload...)
	}
	avro, protobuf, json := samples()
	value := framed("ids", 1, avro)
	all := []*bulk{
		newBulk(s, "plain", turnBytes, value),
		newBulk(s, "ids", turnBytes, value, "confluent.value.schema.validation=true"),
		newBulk(s, "avro", turnBytes/4, framed("avro", 1, avro), "value.payload.validation=true"),
		newBulk(s, "protobuf", turnBytes/4, framed("protobuf", 2, protobuf), "value.payload.validation=true"),
		newBulk(s, "json", turnBytes/16, framed("json", 3, json), "value.payload.validation=true"),
	}
	if released := os.Getenv("CHANCERY_RELEASED_BINARY"); released != "" {
		all = append(all, newBulk(startProgram(b, released), "released", turnBytes, value))
	}
	for range turns {
		for _, w := range all {
			w.turn()
		}
	}
	for _, w := range all {
		slices.Sort(w.costs)
		b.Logf("%s: %.2f", w.name, w.costs)
		b.ReportMetric(w.costs[turns/2], w.name+"-CPU-s/GiB")
	}
}
