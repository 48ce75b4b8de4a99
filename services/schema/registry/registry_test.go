package registry_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
	"chancery.example/chancery.git/services/schema/registry"
)

// rig is a registry with its topic.
type rig struct {
	testing.TB
	*registry.State
	topic []registry.Record
	// with has the circumstances of the next requests. rights is like "DESCRIBE orders", and nil allows all.
	with   registry.Request
	rights []string
	// denials are the audited checks that have failed.
	denials []string
	// sharedAs makes the requests those of a tenant that reads the topic orders under that name.
	sharedAs string
}

func newRig(t testing.TB, records ...registry.Record) *rig {
	r := &rig{TB: t, State: registry.New(schema.Parse)}
	r.append(records...)
	return r
}

func (r *rig) append(records ...registry.Record) {
	r.Helper()
	for _, record := range records {
		if err := r.Apply(record); err != nil {
			r.Fatalf("apply %s: %v", record.Key, err)
		}
	}
	r.topic = append(r.topic, records...)
}

// compacted returns a registry that has read only the last record of each key, and no tombstone.
func (r *rig) compacted() *rig {
	var kept []registry.Record
	seen := map[string]bool{}
	for _, record := range slices.Backward(r.topic) {
		if !seen[string(record.Key)] && record.Value != nil {
			kept = append(kept, record)
		}
		seen[string(record.Key)] = true
	}
	slices.Reverse(kept)
	return newRig(r.TB, kept...)
}

func (r *rig) do(line, body string) registry.Response {
	req := r.with
	method, target, _ := strings.Cut(line, " ")
	path, query, _ := strings.Cut(target, "?")
	req.Method = method
	req.Path = path
	req.Body = []byte(body)
	req.Query, _ = url.ParseQuery(query)
	req.Allows = func(op acl.Operation, topic string, audited bool) bool {
		right := op.String() + " " + topic
		allowed := r.rights == nil || slices.Contains(r.rights, right)
		if audited && !allowed {
			r.denials = append(r.denials, right)
		}
		return allowed
	}
	if r.sharedAs != "" {
		req.ConfineToShare("orders", r.sharedAs)
	}
	resp := r.Handle(&req)
	r.append(resp.Records...)
	return resp
}

// want checks that the response has a text.
func (r *rig) want(line, body, text string) {
	r.Helper()
	if got := string(r.do(line, body).Body); !strings.Contains(got, text) {
		r.Errorf("%s %s:\ngot  %s\nwant %s", line, body, got, text)
	}
}

func (r *rig) register(subject, body string) int32 {
	r.Helper()
	var got struct{ ID int32 }
	if resp := r.do("POST /subjects/"+subject+"/versions", body); json.Unmarshal(resp.Body, &got) != nil || got.ID == 0 {
		r.Fatalf("register %s under %s: got %s, want an id", body, subject, resp.Body)
	}
	return got.ID
}

func (r *rig) purge(subject string) {
	r.Helper()
	r.want("DELETE /subjects/"+subject, "", "[")
	r.want("DELETE /subjects/"+subject+"?permanent=true", "", "[")
}

// body returns a request with a schema and more fields.
func body(text string, more ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(more, `"schema":`+string(quoted)), ",") + "}"
}

func record(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

const (
	idField       = `{"name":"id","type":"long"}`
	noteField     = `{"name":"note","type":"string"}`
	optionalField = `{"name":"note","type":"string","default":""}`
	protobuf      = `"schemaType":"PROTOBUF"`
)

func TestASubjectsLife(t *testing.T) {
	r := newRig(t)
	v1 := body(record("Order", idField))
	v2 := body(record("Order", idField, optionalField))
	for _, step := range [][3]string{
		{"GET /associations/resources/-/orders", "", `"error_code":404`},
		{"POST /subjects/a%2Fb/versions?normalize=False", v1, `"id":1,"guid":"`},
		{"POST /subjects/orders-value/versions", v1, `"version":1,"id":1`},
		{"POST /subjects/orders-value/versions", body(`{"fields":[` + idField + `], "name":"Order", "type":"record"}`), `"version":1,"id":1`},
		{"POST /subjects/orders-value/versions", body(record("Order", idField, noteField)), `"error_code":409`},
		{"POST /compatibility/subjects/orders-value/versions/1?verbose=True", body(record("Order", idField, noteField)), "note"},
		{"POST /subjects/orders-value/versions", v2, `"version":2,"id":2`},
		{"POST /subjects/orders-value", v1, `"version":1,"id":1`},
		{"POST /subjects/orders-value", body(`"int"`), "40403"},
		{"POST /subjects/orders-value/versions", body(`{"type":`), "42201"},
		{"GET /subjects", "", `["a/b","orders-value"]`},
		{"GET /subjects?offset=1&limit=1", "", `["orders-value"]`},
		{"GET /schemas/ids/1/versions", "", `[{"subject":"a/b","version":1},{"subject":"orders-value","version":1}]`},
		{"GET /subjects/orders-value/versions/latest/schema", "", `"name":"note"`},
		{"GET /subjects/orders-value/versions/0", "", "42202"},
		{"GET /subjects/:.staging:orders/versions", "", "42208"},
		{"PUT /config/orders-value", `{"compatibility":"sideways"}`, "42203"},
		{"PUT /config/short", `{"alias":"orders-value"}`, "alias"},
		{"GET /subjects/short/versions", "", "[1,2]"},
		{"PUT /mode", `{"mode":"READONLY"}`, "READONLY"},
		{"POST /subjects/orders-value/versions", v2, `"id":2`},
		{"DELETE /subjects/orders-value", "", "42205"},
		{"DELETE /mode", "", "READONLY"},
		{"DELETE /subjects/orders-value/versions/2?permanent=true", "", "40407"},
		{"DELETE /subjects/orders-value/versions/latest", "", "2"},
		{"GET /subjects/orders-value/versions", "", "[1]"},
		{"GET /schemas/ids/2", "", "note"},
		{"DELETE /subjects/orders-value", "", "[1]"},
		{"DELETE /subjects/orders-value", "", "40404"},
		{"DELETE /subjects/orders-value?permanent=true", "", "[1,2]"},
		{"GET /schemas/ids/2", "", "40403"},
		{"GET /schemas/ids/1/subjects", "", `["a/b"]`},
		{"PATCH /subjects", "", `"error_code":405`},
	} {
		r.want(step[0], step[1], step[2])
	}
}

func TestLevels(t *testing.T) {
	// The third version reads the second but not the first, and neither of those reads it.
	history := []string{record("R", idField), record("R", idField, optionalField)}
	for level, want := range map[string]bool{
		"NONE": true, "BACKWARD": true, "BACKWARD_TRANSITIVE": false, "FORWARD": false, "FORWARD_TRANSITIVE": false, "FULL": false,
		"FULL_TRANSITIVE": false,
	} {
		r := newRig(t)
		r.want("PUT /config", `{"compatibility":"`+level+`"}`, level)
		for _, text := range history {
			r.register("s", body(text))
		}
		r.want("POST /compatibility/subjects/s/versions", body(record("R", noteField)), fmt.Sprint(want))
	}
}

func TestAGUIDNamesOneSchema(t *testing.T) {
	r := newRig(t)
	guids := map[string]string{}
	for _, format := range []string{"AVRO", "JSON"} {
		var got struct{ GUID string }
		json.Unmarshal(r.do("POST /subjects/"+format+"/versions", body(`{"type":"string","x":1}`, `"schemaType":"`+format+`"`)).Body, &got)
		guids[format] = got.GUID
	}
	for format, guid := range guids {
		r.compacted().want("GET /schemas/guids/"+guid, "", `"schemaType":"`+format)
	}
}

func TestASecondRestoreSkipsWhatAPipelineRegisteredAfterTheFirst(t *testing.T) {
	first := newRig(t)
	first.with = registry.Request{NowMs: 1_800_000_000_000, Breaks: []string{"first"}}
	var highest int32
	for i := range 500 {
		name := fmt.Sprint("R", i)
		highest = first.register(name, body(record(name)))
	}
	second := newRig(t)
	second.with = registry.Request{NowMs: first.with.NowMs + 60_000, Breaks: []string{"second"}}
	id := second.register("s", body(record("Other")))
	if id <= highest {
		t.Errorf("got the id %d a minute later, want one above %d", id, highest)
	}
}

// TestNoIDNamesTwoSchemasNoRace plays random changes, with compaction, and with failovers that lose the end of the topic.
func TestNoIDNamesTwoSchemasNoRace(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 1))
		r := newRig(t)
		named := map[int32]string{}
		with := registry.Request{NowMs: 1_800_000_000_000}
		for step := range 200 {
			with.NowMs += 60_000
			r.with = with
			if seed%2 == 1 && step > 20 && random.IntN(3) > 0 { // A tenant's gateways are upgraded, but not all of them.
				r.with.Spread = random.Int64N
			}
			subject := fmt.Sprint("s", random.IntN(4))
			switch n := random.IntN(20); {
			case n < 10:
				text := record("R", fmt.Sprintf(`{"name":"f%d","type":"int","default":0}`, random.IntN(40)))
				id := r.register(subject, body(text))
				named[id] = cmp.Or(named[id], text)
				if named[id] != text {
					t.Fatalf("seed %d, step %d: id %d names %s and %s", seed, step, id, named[id], text)
				}
			case n < 14:
				r.do("DELETE /subjects/"+subject, "")
				r.do("DELETE /subjects/"+subject+"?permanent=true", "")
			case n < 16:
				r.do("DELETE /subjects/"+subject+[]string{"", "/versions/latest"}[n%2], "")
			case n < 19:
				before := r.do("GET /schemas?deleted=true", "").Body
				r = r.compacted()
				r.want("GET /schemas?deleted=true", "", string(before))
			default:
				r = newRig(t, r.topic[:random.IntN(len(r.topic)+1)]...)
				with.Breaks = []string{fmt.Sprint("failover-", step)}
			}
		}
	}
}

func TestImport(t *testing.T) {
	r := newRig(t)
	gone := r.register("gone", body(`"int"`))
	r.purge("gone")
	r.register("other", body(`"long"`))
	r = r.compacted()
	r.want("POST /subjects/s/versions", body(`"string"`, `"id":50`), "not in IMPORT mode")
	r.want("PUT /mode", `{"mode":"IMPORT"}`, "force=true")
	r.want("PUT /mode?force=true", `{"mode":"IMPORT"}`, "IMPORT")
	r.want("POST /subjects/s/versions", body(`"string"`, `"id":50,"version":7`), `"version":7,"id":50`)
	r.want("POST /subjects/s/versions", body(`"bytes"`, `"id":51,"version":7`), "never overwritten")
	r.want("POST /subjects/s/versions", body(`"bytes"`, `"id":50`), "another schema")
	r.want("POST /subjects/s/versions", body(`"bytes"`, fmt.Sprint(`"id":`, gone)), "another schema")
	r.want("POST /subjects/s/versions", body(`"int"`, fmt.Sprint(`"id":`, gone)), `"version":8`)
	r.rights = []string{"DESCRIBE s", "ALTER s"}
	r.want("POST /subjects/s/versions", body(`"float"`, `"id":2147483647`), "ALTER on the topic '_schemas'")
	r.rights = nil
	r.want("DELETE /mode", "", "IMPORT")
	r.want("POST /subjects/t/versions", body(`"float"`), `"id":51`)
}

func TestAReferenceKeepsItsMeaning(t *testing.T) {
	r := newRig(t)
	r.register("money", body(record("Money", idField)))
	order := body(record("Order", `{"name":"total","type":"Money"}`), `"references":[{"name":"Money","subject":"money","version":1}]`)
	id := r.register("orders-value", order)
	r.want("GET /subjects/money/versions/1/referencedby", "", fmt.Sprint([]int32{id}))
	r.want("DELETE /subjects/money", "", "42206")
	r.want("DELETE /subjects/money", "", "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=money,version=1}.")
	r.want("DELETE /subjects/orders-value", "", "[1]")
	r.purge("money")
	r.want("POST /subjects/money/versions", body(record("Money", noteField)), `"version":2`)
	r.want("POST /subjects/orders-value/versions", order, "does not exist")
}

func TestAProducerUsesApprovedSchemasAndAddsNone(t *testing.T) {
	r := newRig(t)
	money := body(`syntax = "proto3"; message Money { int64 cents = 1; }`, protobuf)
	reference := `"references":[{"name":"money.proto","subject":"money.proto","version":1}]`
	const orderText = `syntax = "proto3"; import "money.proto"; message Order { Money total = 1; map<string, int32> items = 2; }`
	r.register("money.proto", money)
	id := r.register("orders-value", body(orderText, protobuf, reference))
	secret := r.register("salaries-value", body(`"int"`))
	var serialized struct{ Schema string }
	json.Unmarshal(r.do(fmt.Sprint("GET /schemas/ids/", id, "?format=serialized"), "").Body, &serialized)

	r.rights = []string{"DESCRIBE orders", "WRITE orders"}
	changed := body(strings.Replace(orderText, "= 2;", "= 2; bool paid = 3;", 1), protobuf, reference)
	r.want("POST /subjects/money.proto/versions", money, `"id":1`)
	r.want("POST /subjects/orders-value/versions", body(serialized.Schema, protobuf, reference), fmt.Sprint(`"id":`, id))
	r.want("POST /subjects/orders-value/versions", changed, "needs the right ALTER on the topic 'orders'")
	r.want("POST /subjects/money.proto/versions", body(`syntax = "proto3"; message Money {}`, protobuf), "40301")
	r.want("GET /subjects", "", `["money.proto","orders-value"]`)
	r.want(fmt.Sprint("GET /schemas/ids/", secret), "", "40301")
	r.want("GET /subjects/salaries-value/versions", "", "DESCRIBE on the topic 'salaries'")
	r.want("PUT /config/orders-value", `{"compatibility":"NONE"}`, "ALTER_CONFIGS on the topic 'orders'")
	r.want("PUT /mode", `{"mode":"READONLY"}`, "ALTER_CONFIGS on the topic '_schemas'")
	r.want("DELETE /subjects/orders-value", "", "DELETE on the topic 'orders'")

	r.with.ProducersRegister = true
	r.want("POST /subjects/orders-value/versions", changed, `"version":2`)
	stolen := body(`"int"`, `"references":[{"name":"x","subject":"salaries-value","version":1}]`)
	r.want("POST /subjects/orders-key/versions", stolen, "DESCRIBE on the topic 'salaries'")
}

func TestRecordsOfOtherRegistries(t *testing.T) {
	var records []registry.Record
	for _, pair := range [][2]string{
		{`{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}`, `{"subject":"s","version":1,"id":7,"schema":"{\"type\": \"int\"}","ts":5}`},
		{`{"keytype":"SCHEMA","subject":":.other:s","version":1,"magic":1}`, `{"subject":":.other:s","version":1,"id":7,"schema":"\"long\""}`},
		{`{"subject":"s","magic":0,"keytype":"CONFIG"}`, `{"compatibilityLevel":"FULL","later":1}`},
		{`{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}`, `[]`},
	} {
		records = append(records, registry.Record{Key: []byte(pair[0]), Value: []byte(pair[1])})
	}
	r := newRig(t, records...)
	if r.Apply(registry.Record{Key: []byte("x")}) == nil {
		t.Error("got no error for a key that is not JSON, want one")
	}
	r.want("POST /subjects/s", body(`"int"`), `"id":7`)
	r.want("PUT /config/s", `{"compatibility":"NONE"}`, "NONE")
	r.want("GET /config/s", "", `{"compatibilityLevel":"NONE","later":1}`)
	if got := string(r.do("DELETE /subjects/s/versions/1", "").Records[0].Value); !strings.Contains(got, `"ts":5`) {
		t.Errorf("got the record %s, want it to keep the unknown field", got)
	}
	r.want("DELETE /subjects/s?permanent=true", "", "[1]")
	r = r.compacted()
	r.want("GET /subjects?deleted=true", "", "[]")
	r.want("GET /config/s", "", "40408")
	r.want("POST /subjects/s/versions", body(`"string"`), `"id":8`)
}

func TestMetadataIsMergedAndInherited(t *testing.T) {
	r := newRig(t)
	r.want("PUT /config", `{"defaultMetadata":{"properties":{"a":"1","b":"1"}},"overrideMetadata":{"properties":{"c":"3"}}}`, "defaultMetadata")
	rules := `"ruleSet":{"domainRules":[{"kind":"CONDITION","name":"positive"}]}`
	r.register("s", body(record("R"), `"metadata":{"properties":{"b":"2","c":"2"}}`, rules))
	r.want("POST /subjects/s/versions", body(record("R")), `"version":1`)
	r.want("POST /subjects/s/versions", body(record("R", optionalField)), `"metadata":{"properties":{"a":"1","b":"2","c":"3"}},`+rules)
	r.want("GET /subjects/s/metadata?key=b&value=2", "", `"version":2`)
}

func TestLimitsAndReadOnly(t *testing.T) {
	r := newRig(t)
	r.with.Limits = &tenant.Amounts{tenant.Schemas: 1, tenant.SchemaBytes: 1000}
	r.want("POST /subjects/a/versions", body(record(strings.Repeat("x", 1000))), "max.schema.bytes of 1000")
	r.register("a", body(`"int"`))
	r.want("POST /subjects/b/versions", body(`"int"`), "max.schemas of 1")
	r.register("a", body(`"int"`))
	r.purge("a")
	r.register("b", body(`"int"`))

	r.with = registry.Request{ReadOnly: "it is a mirror"}
	r.register("b", body(`"int"`))
	r.want("GET /mode", "", "READONLY")
	r.want("PUT /mode", `{"mode":"READWRITE"}`, "it is a mirror")
	r.want("DELETE /subjects/b", "", "it is a mirror")
}

func TestChecker(t *testing.T) {
	r := newRig(t)
	order := r.register("orders-value", body(record("shop.Order", idField)))
	r.register("orders-shop.Order", body(record("shop.Order", idField)))
	refund := r.register("shop.Refund", body(record("shop.Refund", idField)))
	retired := r.register("orders-value", body(record("shop.Order", idField, optionalField)))
	r.want("DELETE /subjects/orders-value/versions/2", "", "2")
	framed := func(id int32, payload ...byte) []byte { return append(schema.Frame(id), payload...) }
	for _, c := range []struct {
		config, strategy string
		data, header     []byte
		want             string
	}{
		{"confluent.value.schema.validation", "", framed(order), nil, ""},
		{"confluent.value.schema.validation", "", []byte{2}, framed(order), ""},
		{"confluent.value.schema.validation", "", []byte("text"), nil, "names no schema"},
		{"confluent.value.schema.validation", "", framed(99), nil, "does not have"},
		{"confluent.value.schema.validation", "", framed(refund), nil, "not a version of subject 'orders-value'"},
		{"confluent.value.schema.validation", "", framed(retired), nil, "not a version"},
		{"confluent.key.schema.validation", "", framed(order), nil, "'orders-key'"},
		{"confluent.value.schema.validation", configdef.RecordNameStrategy, framed(refund), nil, ""},
		{"confluent.value.schema.validation", configdef.RecordNameStrategy, framed(order), nil, "'shop.Order'"},
		{"confluent.value.schema.validation", configdef.TopicRecordNameStrategy, framed(order), nil, ""},
		{"confluent.value.schema.validation", configdef.TopicRecordNameStrategy, framed(refund), nil, "'orders-shop.Refund'"},
		{"value.payload.validation", "", framed(order, 2), nil, ""},
		{"value.payload.validation", "", framed(order), nil, "field id"},
	} {
		rules := registry.RulesOf("orders", map[string]string{c.config: "true", "confluent.value.subject.name.strategy": c.strategy})
		checker := registry.Checker{Rule: rules[0]}
		for range 2 { // The second time it remembers.
			if err := checker.Check(r.State, c.data, c.header); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	}
}

func TestTopicsWithoutValidationCostNoAllocation(t *testing.T) {
	configs := map[string]string{"retention.ms": "1", "confluent.value.schema.validation": "false"}
	if got := testing.AllocsPerRun(10, func() { registry.RulesOf("orders", configs) }); got != 0 {
		t.Errorf("got %v allocations, want 0", got)
	}
}

func FuzzRequests(f *testing.F) {
	f.Add("POST /subjects/s/versions", body(record("R", idField), `"metadata":{"tags":{"a":[1]}},"version":2147483647`))
	f.Add("PUT /config/s", `{"compatibility":"FULL","defaultRuleSet":{"x":[{}]}}`)
	f.Add("DELETE /subjects/s/versions/-1?permanent=true", "")
	f.Add("GET /schemas?offset=-1&limit=9223372036854775807", "null")
	f.Fuzz(func(t *testing.T, line, text string) {
		r := newRig(t)
		r.register("s", body(record("R")))
		if resp := r.do(line, text); resp.Status >= 500 {
			t.Errorf("got %d %s, want no error of the server", resp.Status, resp.Body)
		}
	})
}

// BenchmarkGrowth registers schemas, loads them again and looks each up. The figures for one schema must not grow with their number.
func BenchmarkGrowth(b *testing.B) {
	for _, shape := range []struct {
		name    string
		subject func(i int) int
	}{{"ten-versions-each", func(i int) int { return i / 10 }}, {"one-subject", func(int) int { return 0 }}} {
		for _, n := range []int{10_000, 100_000} {
			each := func(r *rig, route string) {
				for i := range n {
					text := record("R", idField, fmt.Sprintf(`{"name":"f%d","type":"string","default":""}`, i))
					if resp := r.do(fmt.Sprint("POST /subjects/s", shape.subject(i), route), body(text)); resp.Status != 200 {
						b.Fatalf("got %s, want a version", resp.Body)
					}
				}
			}
			b.Run(fmt.Sprint(shape.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					lap := func(unit string, work func()) {
						began := b.Elapsed()
						work()
						b.ReportMetric(float64((b.Elapsed()-began).Microseconds())/float64(n), unit)
					}
					r := newRig(b)
					lap("µs/register", func() { each(r, "/versions") })
					r.State = nil
					before := heapBytes()
					loaded := newRig(b)
					lap("µs/load", func() { loaded.append(r.topic...) })
					loaded.topic = nil
					lap("µs/lookup", func() { each(loaded, "") })
					b.ReportMetric(float64(heapBytes()-before)/float64(n), "B/schema")
					runtime.KeepAlive([]*rig{r, loaded})
				}
			})
		}
	}
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
