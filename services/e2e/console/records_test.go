package console

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"hash/crc32"
	"html"
	"mime/multipart"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/testkit/slots"
)

// links returns the targets of the links with a text.
func (r *response) links(text string) (targets []string) {
	for _, match := range regexp.MustCompile(`href="([^"]*)">`+text+`</a>`).FindAllStringSubmatch(r.body, -1) {
		targets = append(targets, html.UnescapeString(match[1]))
	}
	return targets
}

func (v *visitor) upload(path string, namesAndTexts ...string) *response {
	var body bytes.Buffer
	parts := multipart.NewWriter(&body)
	for file := range slices.Chunk(namesAndTexts, 2) {
		part, _ := parts.CreateFormFile("files", file[0])
		part.Write([]byte(file[1]))
	}
	parts.Close()
	v.header.Set("Content-Type", parts.FormDataContentType())
	defer v.header.Del("Content-Type")
	return v.do(http.MethodPost, path, body.String())
}

// exported returns all records of a topic.
func (v *visitor) exported(topic string) (records []*kgo.Record) {
	for line := range strings.Lines(v.get("/topics/" + topic + "/records/export?format=jsonl").want(200).body) {
		r, err := browse.ParseJSON([]byte(line))
		check(v.t, err)
		records = append(records, r)
	}
	return records
}

func TestDecoders(t *testing.T) {
	slots.Parallel(t)
	c := start(t, properties{"console.read.only": "true"})
	c.topic("t", 1, kgo.KeyStringRecord("\x00\x00\x01\x00", "\x0a\x04Oslo\x12\x02\x08\x05"), kgo.KeyStringRecord("odd", `{"city":"K\u00f6ln"}`))
	v := visit(t, c.url, nil)
	v.get("/topics/t/records").want(200, "Köln", `!\u00f6`)
	v.get("/topics/t/records/0/0?value-as=hex").want(200, "00000000 0a 04 4f 73 6c 6f 12 02 08 05 |..Oslo....|")
	v.get("/topics/t/records?key-as=int32").want(200, " 256 ", "not decoded odd")
	v.get("/topics/t/records?key-as=int32&filter=record.key==256").want(200, "1 record found")
	v.get("/topics/t/records?key-as=int").want(422, "Unknown decoder", "int64")
	v.get("/topics/t/records?protos=AAAA").want(400, "Choose them again")

	const upload, order = "/topics/t/records/protos?q=oslo", "syntax = 'proto3';\nimport 'shop/money.proto'; // cents\nmessage Order { string city = 1; Money price = 2; }"
	v.upload(upload, "order.proto", order).want(400, "order.proto:2", "money.proto")
	v.upload(upload, "a.proto", "import '/etc/passwd';").want(400, "!root:")
	v.upload(upload, "a.proto", strings.Repeat(" ", 5<<20)).want(400, "too large")
	v.upload(upload).want(400, "0 .proto files")
	chosen := v.upload(upload, "order.proto", order, "money.proto", "syntax = 'proto3'; message Money { int32 cents = 1; }").want(200, "2 messages", "Money Order")
	found := v.get(chosen.Request.URL.String()+"&value-as=Order").want(200, "1 record found", "value.city", `"cents" : 5`)
	v.get(found.links("0")[0]).want(200, `"city" : "Oslo"`, "protobuf", "!Resend")
	v.get(found.links("JSON lines")[0]).want(200, `"decoded_value":{"city":"Oslo"`)
	v.post("/topics/t/records/0/0/resend").want(403, "read-only")
}

func TestTransactionsAreMarked(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	c.topic("t", 1)
	// In the second round a fetch ends before the markers.
	for _, fillers := range []int{0, 2} {
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			producer := c.begin("t", "ledger", fmt.Sprint(end, fillers), fillers)
			check(t, producer.EndTransaction(t.Context(), end))
		}
	}
	c.begin("t", "slow", "waiting", 0)
	check(t, c.begin("t", "ledger", "behind", 0).EndTransaction(t.Context(), kgo.TryAbort))
	v := visit(t, c.url, nil)
	v.await("/topics/t/records?uncommitted=on&q=behind", "aborted behind")
	v.get("/topics/t/records?uncommitted=on&from=start").want(200, "0 0 aborted false 0", "0 2 true 0", "0 4 aborted false 2", "0 8 true 2", "0 12 open waiting")
	v.get("/topics/t/records/0/4").want(200, "was aborted")
	v.get("/topics/t/records/0/12/resend").want(200, "still open")
	line := v.get("/topics/t/records/export?format=jsonl&uncommitted=on&to=1").want(200, `"transaction":"aborted"`).body
	_, err := browse.ParseJSON([]byte(line))
	check(t, err)
}

// begin opens a transaction with a record of a key, and some large ones after it.
func (c *consoleServer) begin(topic, id, key string, fillers int) *kgo.Client {
	producer := c.NewClient(kgo.TransactionalID(id), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.TransactionTimeout(10*time.Minute))
	check(c.t, producer.BeginTransaction())
	check(c.t, producer.ProduceSync(c.t.Context(), kgo.KeyStringRecord(key, `{"amount":5}`)).FirstErr())
	for range fillers {
		check(c.t, producer.ProduceSync(c.t.Context(), kgo.StringRecord(strings.Repeat("x", 700_000))).FirstErr())
	}
	return producer
}

func TestExport(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	var records, large []*kgo.Record
	for i := range 250 {
		records = append(records, withHeader(kgo.KeyStringRecord(fmt.Sprint("=k", i), fmt.Sprintf(`{"n":%d,"who":"@J\u00f6rg"}`, -i)), "+h", "a,\"b"))
	}
	c.topic("t", 3, records...)
	v := visit(t, c.url, nil)
	for _, first := range []string{"/topics/t/records", "/topics/t/records?q=J", "/topics/t/records?q=J&newest=on"} {
		var lines []string
		for path := first; path != ""; {
			page := v.get(path).want(200)
			lines = slices.AppendSeq(lines, strings.Lines(v.get(page.links("JSON lines")[0]).want(200).body))
			path = page.attribute(`rel="next" href`)
		}
		all := slices.Sorted(strings.Lines(v.get(v.get(first).links("JSON lines")[1]).body))
		slices.Sort(lines)
		if len(all) != len(records) || !slices.Equal(lines, all) {
			t.Errorf("%s: the pages have %d lines and the whole has %d, want the same %d", first, len(lines), len(all), len(records))
		}
	}
	file := v.get(v.get("/topics/t/records?" + form("filter", "record.value.n == -7", "q", "jörg")).links("CSV")[1]).want(200)
	rows, err := csv.NewReader(strings.NewReader(file.body)).ReadAll()
	check(t, err)
	want := [][]string{{"key", "value.who", "value.n", "value", "headers"}, {"'=k7", "'@Jörg", "-7", `{"n":-7,"who":"@Jörg"}`, `'+h=a,"b`}}
	if len(rows) != 2 || rows[0][0] != "\ufefftopic" || !reflect.DeepEqual([][]string{rows[0][5:], rows[1][5:]}, want) {
		t.Errorf("got %q, want rows that end in %q", rows, want)
	}

	for range 19 {
		large = append(large, kgo.StringRecord(strings.Repeat("x", 900_000)))
	}
	c.topic("large", 1, large...)
	v.get("/topics/large/records/export?format=jsonl").want(422, "Nothing was exported", "16 MiB")
	v.get("/topics/large/records/export?format=xml").want(400, "jsonl or csv")
	shown := v.get("/topics/t/records").links("CSV")[0]
	v.post("/topics/t/empty", "confirm", "t").want(200)
	v.get(shown).want(409, "Nothing was exported", "deletion")
}

func TestSearchFromTheNewest(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	// A few late matches, a long gap, and then more matches than a page has room for.
	var records []*kgo.Record
	var want []string
	for i := range 6000 {
		records = append(records, kgo.StringRecord("hay"))
		if i >= 2000 && i < 2900 || i%1000 == 999 && i > 4000 {
			records[i].Value = []byte("needle")
			want = append(want, fmt.Sprint(i))
		}
	}
	slices.Reverse(want)
	c.topic("t", 1, records...)
	v := visit(t, c.url, nil)
	var got []string
	for path := "/topics/t/records?q=needle&newest=on"; path != ""; {
		page := v.get(path).want(200)
		offsets := page.links(`\d+`)
		if exported := page.links("JSON lines"); len(offsets) > 0 && strings.Count(v.get(exported[0]).body, "\n") != len(offsets) {
			t.Errorf("%s: the page's export does not have its %d records", path, len(offsets))
		}
		if got == nil && len(offsets) < 100 {
			t.Errorf("the first page has %d records, want it filled across the gap", len(offsets))
		}
		for _, link := range offsets {
			got = append(got, strings.TrimPrefix(link, "/topics/t/records/0/"))
		}
		path = page.attribute(`rel="next" href`)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the offsets %v, want %v", got, want)
	}
	v.get("/topics/t/records?q=needle&newest=on&from=2898&to=5000").want(200, "3 records found", "to the start of the range")
}

func TestResend(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	original := &kgo.Record{Key: []byte("\xff\r\n"), Value: []byte{}, Timestamp: time.Now().Add(-48 * time.Hour), Headers: []kgo.RecordHeader{{Key: "h"}, {Key: "h", Value: []byte{0}}}}
	c.topic("dead", 1, original, &kgo.Record{})
	// The target's producers hash as librdkafka does, and the source's single partition cannot tell.
	const width = 7
	byCRC := func(key []byte) int32 { return int32(crc32.ChecksumIEEE(key) % width) }
	var others []*kgo.Record
	for i := range byte(20) {
		others = append(others, &kgo.Record{Key: []byte{i}, Partition: byCRC([]byte{i})})
	}
	c.Client = c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c.topic("live", width, others...)
	v := visit(t, c.url, nil)
	const resend = "/topics/dead/records/0/0/resend"
	v.post(resend, "to", "live", "keep-time", "on").want(200, fmt.Sprint("Resent to live, partition ", byCRC(original.Key)))
	live := v.exported("live")
	got := live[slices.IndexFunc(live, func(r *kgo.Record) bool { return bytes.Equal(r.Key, original.Key) })]
	if !reflect.DeepEqual(got.Value, []byte{}) || !reflect.DeepEqual(got.Headers, original.Headers) || got.Timestamp.UnixMilli() != original.Timestamp.UnixMilli() {
		t.Errorf("got %+v, want a copy of %+v", got, original)
	}
	v.post(resend).want(200, "Resent to dead, partition 0 at offset 2")

	v.post("/new-topic", "name", "short", "configs", "retention.ms=1h\ncleanup.policy=compact,delete").want(200)
	v.post(resend, "to", "short", "keep-time", "on").want(400, "Nothing was sent", "acknowledged and then deleted")
	v.post("/topics/dead/records/0/1/resend", "to", "short").want(400, "no key")
	v.post(resend, "to", "short").want(200, "Resent")
	v.post(resend, "to", "live", "partition", "7").want(400, "from 0 to 6")
	v.post(resend, "to", "typo").want(404, "typo")
	v.get(resend).want(200, "byte for byte")
	v.header.Set("Sec-Fetch-Site", "same-site")
	v.post(resend).want(403)
	if n := len(v.exported("dead")); n != 3 {
		t.Errorf("the topic has %d records, want the 2 and one copy", n)
	}
}

func TestHiddenValuesStayHidden(t *testing.T) {
	slots.Parallel(t)
	c := start(t, properties{"console.records": "keys"})
	c.topic("t", 1, withHeader(kgo.KeyStringRecord("customer", `{"private":"private"}`), "private", "private"))
	v := visit(t, c.url, nil)
	v.get("/topics/t/records?column=value&column=value.a").want(200, "customer", "!private", "!JSON lines")
	v.get("/topics/t/records/export?format=csv&column=value").want(200, "customer", "!private")
	v.get("/topics/t/records/export?format=jsonl").want(403)
	v.get("/topics/t/latest").want(200, "customer", "!private")
	v.get("/topics/t/latest?q=private").want(200, "!customer")
	v.post("/topics/t/records/0/0/resend").want(403)
}
