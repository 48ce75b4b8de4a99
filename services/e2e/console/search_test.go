package console

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// rows returns PARTITION/OFFSET of each record in a list.
func (r *response) rows() (places []string) {
	for _, link := range r.links(`\d+`) {
		_, place, _ := strings.Cut(link, "/records/")
		places = append(places, place)
	}
	return places
}

// pagedRows follows a search to its last page.
func (v *visitor) pagedRows(path string) (places []string) {
	for path != "" {
		page := v.get(path).want(200)
		places = append(places, page.rows()...)
		path = page.attribute(`rel="next" href`)
	}
	return places
}

func TestSearchAndFollow(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	c.Client = c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	began := time.Now().Add(-20 * time.Minute)
	var records []*kgo.Record
	var places []string
	for i := range 900 {
		records = append(records, &kgo.Record{Partition: int32(i % 6), Value: []byte("hay"), Timestamp: began.Add(time.Duration(i) * time.Second)})
		places = append(places, fmt.Sprint(i%6, "/", i/6))
	}
	c.topic("t", 6, records...)

	t.Run("partitions are merged across pages", func(t *testing.T) {
		v := visit(t, c.url, nil)
		got := v.pagedRows("/topics/t/records?from=-1h")
		backward := v.pagedRows("/topics/t/records")
		slices.Reverse(backward)
		if !slices.Equal(got, places) || !slices.Equal(backward, places) {
			t.Errorf("got %v, and backward %v; want the order of time", got, backward)
		}
	})
	t.Run("an export is merged like its search", func(t *testing.T) {
		var unordered []*kgo.Record
		for i := range 90 {
			at := began.Add(time.Duration(i+i*i%23) * time.Second)
			unordered = append(unordered, &kgo.Record{Partition: int32(i % 4), Value: []byte([]string{"hay", "needle", "needle"}[i%3]), Timestamp: at})
		}
		c.topic("unordered", 4, unordered...)
		v := visit(t, c.url, nil)
		page := v.get("/topics/unordered/records?q=needle").want(200, "60 records found")
		for _, export := range slices.Concat(page.links("JSON lines"), page.links("CSV")) {
			found := regexp.MustCompile(`(?m)(?:^unordered,|"partition":)(\d+),(?:"offset":)?(\d+)`).FindAllStringSubmatch(v.get(export).body, -1)
			if got := lists.Map(found, func(m []string) string { return m[1] + "/" + m[2] }); !slices.Equal(got, page.rows()) {
				t.Errorf("%s has %v, want the page's %v", export, got, page.rows())
			}
		}
	})
	t.Run("aborted records and markers are passed over", func(t *testing.T) {
		c.topic("ledger", 3)
		producer := c.NewClient(kgo.TransactionalID("ledger"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		var want []string
		for round := range 8 {
			var batch []*kgo.Record
			for i := range 70 {
				batch = append(batch, &kgo.Record{Topic: "ledger", Partition: int32(i % 3), Timestamp: began.Add(time.Duration(70*round+i) * time.Second)})
			}
			commits := round%3 != 1
			check(t, producer.BeginTransaction())
			check(t, producer.ProduceSync(t.Context(), batch...).FirstErr())
			check(t, producer.EndTransaction(t.Context(), kgo.TransactionEndTry(commits)))
			if commits {
				want = append(want, lists.Map(batch, func(r *kgo.Record) string { return fmt.Sprint(r.Partition, "/", r.Offset) })...)
			}
		}
		v := visit(t, c.url, nil)
		got := v.pagedRows("/topics/ledger/records?from=start")
		backward := v.pagedRows("/topics/ledger/records")
		slices.Reverse(backward)
		if !slices.Equal(got, want) || !slices.Equal(backward, want) {
			t.Errorf("got %v, and backward %v; want %v", got, backward, want)
		}
	})
	t.Run("a relative time is fixed", func(t *testing.T) {
		v := visit(t, c.url, nil)
		page := v.get("/topics/t/records?from=-10m&to=-9m").want(200, "60 records found")
		export := page.links("JSON lines")[1]
		if address := page.Request.URL.String(); strings.Contains(address+export, "-10m") || strings.Contains(address+export, "-9m") {
			t.Errorf("the address %s or the export %s is still relative", address, export)
		}
		if n := strings.Count(v.get(export).body, "\n"); n != 60 {
			t.Errorf("the export has %d records, want the 60 that were shown", n)
		}
	})
	t.Run("times", func(t *testing.T) {
		v := visit(t, c.url, nil)
		printed := records[897].Timestamp.UTC().Format("2006-01-02 15:04:05.000 UTC")
		v.get("/topics/t/records/3/149").want(200, printed)
		v.get("/topics/t/records?"+form("from", printed)).want(200, "3 records found")
		for _, inverted := range []string{"from=-9m&to=-10m", "from=-1m&to=-2m", "from=9&to=5", "from=-10m&to=5&newest=on"} {
			v.get("/topics/t/records?"+inverted).want(400, "From is after To")
		}
		if got := testkit.NewShell(t, c.Bootstrap).MustRun("chancery consume t --from -9m --to -10m 2>&1"); !strings.Contains(got, "--from is after --to") {
			t.Errorf("consume says %q", got)
		}
	})
	t.Run("follow", func(t *testing.T) {
		v := visit(t, c.url, nil)
		burst := func(n int) {
			var needles []*kgo.Record
			for range n {
				needles = append(needles, &kgo.Record{Partition: 2, Value: []byte("needle")})
			}
			c.Produce("t", needles...)
		}
		burst(40)
		if got := v.get("/topics/t/records?follow=on").rows(); len(got) < 40 || got[39] != "2/150" {
			t.Fatalf("got %v, want the 40 records of one partition first", got)
		}
		follow := v.get("/topics/t/records?q=needle").links("Follow")[0]
		page := v.get(follow).want(200, "following", "!hay")
		update := func(rows int, texts ...string) {
			t.Helper()
			page = v.get(follow+"&"+form("seen", page.attribute(`name="seen" value`), "topic-id", page.attribute(`name="topic-id" value`))).want(200, texts...)
			if got := len(page.rows()); got != rows {
				t.Errorf("the update has %d records, want %d", got, rows)
			}
		}
		update(0, "!Not shown")
		burst(7)
		c.Produce("t", kgo.StringRecord("hay"))
		update(7, "!Not shown", "!hay")
		burst(300)
		update(250, "Not shown: 50 offsets that arrived faster")
		if got := v.pagedRows(page.links("Show them")[0]); len(got) != 50 || got[49] != "2/197" {
			t.Errorf("the gap has %v, want the 50 from offset 197", got)
		}
		burst(5)
		v.post("/topics/t/empty", "confirm", "t").want(200)
		update(0, "Not shown: 5 offsets deleted")
		v.post("/topics/t/delete", "confirm", "t").want(200)
		c.Client = c.NewClient() // The old one has the old topic's id.
		c.topic("t", 1, kgo.StringRecord("needle"))
		update(1, "deleted and created again")
	})
}

func TestSentRecordsFitTheirTopic(t *testing.T) {
	slots.Parallel(t)
	address := testkit.FreeAddress(t)
	c := start(t, properties{"schema.registry.listeners": address})
	client, err := sr.NewClient(sr.URLs("http://" + address))
	check(t, err)
	const shop = `syntax = "proto3"; message Money { int32 cents = 1; } message Order { string city = 1; int32 cents = 2; }`
	const user = `{"type":"record","name":"User","fields":[{"name":"id","type":"%s"}]}`
	for topic, s := range map[string]sr.Schema{
		"orders": {Schema: shop, Type: sr.TypeProtobuf}, "fresh": {Schema: shop, Type: sr.TypeProtobuf},
		"users": {Schema: fmt.Sprintf(user, "int")}, "wider": {Schema: fmt.Sprintf(user, "long")}, "named": {Schema: fmt.Sprintf(user, "string")},
	} {
		c.topic(topic, 1)
		_, err := client.CreateSchema(t.Context(), topic+"-value", s)
		check(t, err)
	}
	c.topic("plain", 1, kgo.StringRecord("{}"))
	shell := testkit.NewShell(t, c.Bootstrap)
	shell.MustRun(`chancery produce orders --value-schema orders-value --value-message Order '{"city":"Oslo"}'`)
	v := visit(t, c.url, nil)

	v.post("/topics/orders/send", "value", `{"city":"Rome","cents":5}`, "value-format", "schema").want(200, "Sent", "Rome")
	v.post("/topics/orders/send", "value", `{"cents":5}`, "value-format", "schema", "value-message", "Money").want(409, "the message Money", "Send anyway")
	v.post("/topics/fresh/send", "value", `{"cents":5}`, "value-format", "schema").want(400, "Choose the value's message", "Money Order")
	v.post("/topics/fresh/send", "value", `{"cents":5}`, "value-format", "schema", "value-message", "Order").want(200, "Sent", `"city"`)
	if got := shell.MustRun(`chancery produce orders --dry-run --value-schema orders-value '{"cents":5}' 2>&1`); !strings.Contains(got, "the message Money") {
		t.Errorf("produce says %q, want a warning of the first message", got)
	}

	v.post("/topics/users/send", "value", `{"id":7}`, "value-format", "schema").want(200, "Sent")
	for _, topic := range []string{"users", "orders"} {
		v.post("/topics/"+topic+"/send", "value", `{"id":7`, "value-format", "schema").want(422, "does not fit", "!may have been made")
	}
	v.post("/topics/users/send", "value-format", "schema").want(422, "this is empty")
	v.get("/topics/users/records/0/9").want(404, "users:0 has no record")
	const resend = "/topics/users/records/0/0/resend"
	v.post(resend, "to", "named").want(409, "Nothing was sent", "does not fit the schema named-value", "Send anyway")
	v.post(resend, "to", "orders").want(409, "does not fit the schema orders-value")
	v.post(resend, "to", "plain").want(409, "newest records are not")
	v.post(resend, "to", "wider").want(200, "Resent")
	v.post(resend, "to", "named", "anyway", "").want(200, "Resent")
	v.post("/topics/users/send", "value", "00 00 00 01 00 02", "value-format", "hex").want(409, "not in the registry")

	// A version of the topic's own subject fits, also if the latest cannot read it.
	check(t, client.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatNone}, "users-value")[0].Err)
	_, err = client.CreateSchema(t.Context(), "users-value", sr.Schema{Schema: fmt.Sprintf(user, "string")})
	check(t, err)
	v.post(resend).want(200, "Resent")

	v.post("/topics/users/send", "anyway", "").want(200, "Sent")
	v.post("/topics/_schemas/send", "key", "k", "value", "v").want(409, "Nothing was sent", "schema registry keeps its state")
}
