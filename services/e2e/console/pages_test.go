package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// wantDefaults reads the markup of the form for a new topic, because a placeholder is not part of a page's text.
func wantDefaults(t *testing.T, v *visitor, values ...string) {
	t.Helper()
	body := v.get("/new-topic").body
	for _, value := range values {
		if !strings.Contains(body, "Default: "+value) {
			t.Errorf("got the form\n%s\nwant the default %q", body, value)
		}
	}
}

func TestLifeOfATopic(t *testing.T) {
	slots.Parallel(t)
	v := visit(t, start(t).url, nil)
	for _, path := range sections {
		v.get(path).want(200)
	}
	v.get("/").want(200, "No topics yet")
	v.get("/topics/t").want(404, `no topic "t"`)
	v.post("/new-topic", "name", "t", "replicas", "9").want(422, "INVALID_REPLICATION_FACTOR")
	v.post("/new-topic", "name", "t", "configs", "oops").want(400, "line 1")
	v.post("/new-topic", "name", "t", "configs", "retention.ms=2h\r\ncompression.lz4.level=3").
		want(200, "Created topic t", "Retention 2 h", "It needs compression.type=lz4")
	v.get("/topics/t/records").want(200, "No records")
	v.post("/topics/t/grow", "total", "3").want(200, "Partitions 3")

	v.post("/topics/t/send", "value", "{", "value-format", "json").want(400, "as json")
	v.post("/topics/t/send", "partition", "1").want(409, "record is empty", "Send anyway")
	v.post("/topics/t/send", "partition", "3").want(400, "from 0 to 2")
	v.post("/topics/t/send", "value", "00 ff", "value-format", "hex", "partition", "2").want(200, "partition 2 at offset 0", "hex 00ff")
	if got := v.get("/topics/t/records/2/0?download=value"); got.body != "\x00\xff" || got.Header.Get("Content-Type") != "application/octet-stream" {
		t.Errorf("downloaded %q with %v, want the bytes 00 ff as an octet stream", got.body, got.Header)
	}
	v.post("/topics/t/send", "key", "k", "value-format", "null", "anyway", "", "headers", "a=b=c").want(200, "k null a b=c")
	v.get("/topics/t/records/2/99").want(404, "no record at offset 99")

	const edit = "/settings/edit?kind=topic&name=t&key=retention.ms"
	v.get("/topics/t/settings").want(200, "forever. In milliseconds. 7200000 2 h")
	v.post(edit, "value", "soon").want(422, "INVALID_CONFIG")
	v.post(edit, "unset", "").want(200, "forever. In milliseconds. 604800000")
	v.post("/settings/edit?kind=cluster&key=log.retention.ms", "value", "3h").want(200, "of retention.ms. In milliseconds. 10800000 3 h")
	wantDefaults(t, v, "1", "delete", "3h", "no limit", "off", "the retention time")
	const protection = "/settings/edit?kind=topic&name=t&key=deletion.protection.enable"
	v.get("/topics/t/settings").want(200, "shorten its retention. false default Edit")
	v.get(protection).want(200, "The default is false")
	v.post(protection, "value", "true").want(200, "shorten its retention. true", "!shorten its retention. false")
	v.post(protection, "unset", "").want(200, "shorten its retention. false")
	v.post("/quotas/edit", "user", "<default>", "key", "producer_byte_rate", "value", "1 MiB").want(200, "user default producer_byte_rate 1 MiB/s")
	v.post("/topics/t/send", "value", "counted").want(200)
	v.get("/quotas").want(200, "In use", "ANONYMOUS", "of 1 MiB/s")
	v.send(formCase{page: "/quotas", link: "/quotas/edit?"}.open(v).form("remove", "")).want(200, "No quotas")
	v.post("/nodes/elect").want(200, "0 moved")
	v.post("/balance/pause").want(200, "paused", "Resume", "Node ")
	v.post("/balance/resume").want(200, "has resumed", "Pause", "No move is planned")

	const bySize = "/settings/edit?kind=topic&name=t&key=retention.bytes"
	v.post(bySize, "value", "1B").want(200, "Data loss in cluster", "because retention.bytes becomes 1", "to confirm")
	v.get("/topics/t/settings?q=retention.bytes").want(200, "no limit. In bytes. -1")
	v.get("/topics/t/delete").want(200, "Data loss in cluster", "loses 3 records", "no group reads it")
	v.post(bySize, "value", "1B", "confirm", "delete").want(200, "Set retention.bytes")
	v.post(strings.Replace(bySize, "retention.bytes", "min.compaction.lag.ms", 1), "value", "1").want(200, "It needs cleanup.policy=compact")
	v.post("/topics/__consumer_offsets/delete", "confirm", "__consumer_offsets").want(400, "is internal")
	v.post("/topics/t/empty", "confirm", "t").want(200, "Records 0")
	v.post("/topics/t/delete", "confirm", "yes").want(400, "Nothing was changed")
	v.post("/topics/t/delete", "confirm", "t").want(200, "No topics yet")
}

func TestRecords(t *testing.T) {
	slots.Parallel(t)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"R","fields":[{"name":"city","type":"string"}]}`)
	}))
	defer registry.Close()
	c := start(t, properties{"console.schema.registry.url": registry.URL})
	v := visit(t, c.url, nil)
	var records []*kgo.Record
	for i := range 450 {
		records = append(records, withHeader(kgo.KeyStringRecord(fmt.Sprint("key-", i), fmt.Sprintf(`{"n":%d}`, i)), "trace", fmt.Sprint("t", i)))
	}
	c.topic("t", 3, records...)
	for _, first := range []string{"/topics/t/records", "/topics/t/records?from=start"} {
		seen := map[string]bool{}
		rows := 0
		for path := first; path != ""; {
			page := v.get(path).want(200)
			for _, key := range regexp.MustCompile(`key-\d+`).FindAllString(page.text, -1) {
				seen[key] = true
				rows++
			}
			path = page.attribute(`rel="next" href`)
		}
		if len(seen) != len(records) || rows != len(records) {
			t.Errorf("paging from %s showed %d records in %d rows, want %d", first, len(seen), rows, len(records))
		}
	}
	v.get("/topics/t/records?"+form("filter", `record.headers["trace"] == "t77"`)).want(200, "1 record found", "key-77", "Searched 450")
	v.get("/topics/t/records?"+form("filter", "record.value.m > 1")).want(200, "did not apply to 450 records")
	for _, bad := range []string{"filter=record.", "from=soon", "partitions=7", "cursor=9:0-1", "follow=on&seen=x"} {
		if got := v.get("/topics/t/records?" + bad); got.StatusCode/100 != 4 || !strings.Contains(got.body, "notice critical") {
			t.Errorf("%s: got %d, want the form with an error: %s", bad, got.StatusCode, got.text)
		}
	}
	c.topic("odd", 1, kgo.StringRecord("\x00\x00\x00\x00\x07\x08Oslo"), kgo.StringRecord("<script>\u202e"), kgo.StringRecord(strings.Repeat("x", 900_000)))
	if got := v.get("/topics/odd/records").want(200, `"city" : "Oslo"`, "avro, schema 7", `<script> \u202e`, "!\u202e", "shown in part"); len(got.body) > 50_000 {
		t.Errorf("the page has %d bytes, want the long value cut", len(got.body))
	}
}

func TestResetAndUndo(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	v := visit(t, c.url, nil)
	for i, name := range []string{"plain", "..", "a//b?c#d%2F <b>\u202e\n\u0085é"} {
		topic := fmt.Sprint("t", i)
		c.topic(topic, 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
		c.Commit(name, topic, 1)
		v.await("/groups", "1 group.") // The first commit creates the offsets topic, and waits only for its own shard to load.
		path := v.get("/groups").want(200, "1 group.", "!\u202e").attribute("<th><a href")
		preview := v.get(path+"/reset?to=end").want(200, "2 skipped")
		// This record was not in the preview, so it must not be skipped.
		v.post("/topics/"+topic+"/send", "value", "d").want(200)
		v.get(path).want(200, "Lag in records 3")
		applied := v.send(preview.form()).want(200, "Applied")
		v.get(path).want(200, "Lag in records 1")
		v.send(applied.form("undo", "")).want(200, "Lag in records 3")
		v.post(path+"/delete", "confirm", "delete").want(200, "No groups")
	}
	check(t, c.NewClient(kgo.ClientID("worker"), kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("t0")).PollFetches(t.Context()).Err())
	v.get("/groups").want(200, "busy Stable")
	v.get("/groups/busy?tab=members").want(200, "worker 127.0.0.1")
	v.get("/groups/busy/reset?to=start").want(200, "Stop these members first", "worker")
	v.get("/connections?q=worker").want(200, "worker", "!chancery-console")
}

func TestOpenTransaction(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	c.topic("t", 1)
	producer := c.NewClient(kgo.TransactionalID("ledger"), kgo.DefaultProduceTopic("t"))
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), kgo.StringRecord("tentative")).FirstErr())
	v := visit(t, c.url, nil)
	v.get("/topics/t/records").want(200, "1 offset behind an open transaction", "!tentative")
	v.get("/topics/t/records?uncommitted=on").want(200, "tentative")
	v.get("/transactions").want(200, "ledger Ongoing", "Holding back")
	v.post("/transactions/abort/t/0/0", "confirm", "abort").want(422, "ledger")
	v.post("/transactions/terminate?id=ledger", "confirm", "terminate").want(200, "Terminated", "!Ongoing")
}

func TestShareGroup(t *testing.T) {
	slots.Parallel(t)
	c := start(t, properties{"share.coordinator.state.topic.num.partitions": "1"})
	c.topic("t", 1, kgo.StringRecord("a"), kgo.StringRecord("b"))
	testkit.StartShareGroupAt(t, c.Client, "queue", "t", 0)
	v := visit(t, c.url, nil)
	v.get("/groups").want(200, "queue Empty share")
	v.get("/groups/queue").want(200, "t / 0 nobody 0 2", "Reset offsets")
	preview := v.get("/groups/queue/reset?to=1").want(200, "1 skipped")
	v.send(preview.form()).want(200, "Applied")
	v.get("/groups/queue").want(200, "t / 0 nobody 1 2")
}

func TestNodeDown(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1})
	v := visit(t, consoleOf(t, p, "gateway-1"), nil)
	v.post("/new-topic", "name", "t", "partitions", "2", "replicas", "1", "configs", "cleanup.policy=compact").want(200, "No time limit compacted")
	for _, partition := range []string{"0", "1"} {
		v.post("/topics/t/send", "key", "needle", "partition", partition).want(200)
	}
	p.Stop("storage-2")
	v.await("/", "Gateways 1 Storage nodes 1 of 2 Coordinators 1")
	v.get("/topics/t/records?q=needle").want(200, "because offline: partition ", "1 record found", "All pages, without partition ")
	v.get("/topics/t/records?q=needle&partitions=0,1").want(200, "because offline: partition ", "1 record found")
	v.header.Set("HX-Request", "true")
	v.get("/topics/t/records?follow=on").want(200, "because offline: partition ", "needle")
}

func TestOversizedBatchIsRefused(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	c.Client = c.NewClient(kgo.ProducerBatchMaxBytes(40<<20), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	c.topic("t", 1, kgo.SliceRecord(make([]byte, 33<<20)))
	visit(t, c.url, nil).get("/topics/t/records").want(422, "decompress")
}
