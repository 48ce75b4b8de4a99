package registry_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/schema/registry"
)

func TestEachRouteIsAuditedOrReadOnly(t *testing.T) {
	const secret = "plum-4417"
	const metadata = `{"properties":{"token":"` + secret + `"},"sensitive":["token"]}`
	const rules = `{"domainRules":[{"name":"r","params":{"key":"` + secret + `"}}]}`
	for _, route := range registry.Routes() {
		request := registry.Request{Method: route[0], Path: strings.NewReplacer("{subject}", "s", "{own}", "s", "*", "1").Replace(route[1])}
		line := request.Method + " " + request.Path
		sent := body(record("R", optionalField), `"mode":"READWRITE"`, `"metadata":`+metadata, `"ruleSet":`+rules)
		if strings.HasPrefix(request.Path, "/config") {
			sent = `{"defaultMetadata":` + metadata + `,"overrideRuleSet":` + rules + `}`
		}
		r := newRig(t)
		r.register("s", body(record("R")))
		for _, scope := range []string{"", "/s"} {
			r.want("PUT /config"+scope, `{"defaultMetadata":`+metadata+`}`, secret)
			r.want("PUT /mode"+scope, `{"mode":"READWRITE"}`, "READWRITE")
		}

		r.rights = []string{}
		refused := r.do(line, sent).Status == 403
		if refused != (len(r.denials) > 0) || request.AsksForChange() && !refused {
			t.Errorf("%s without rights: got refused=%t and the audited denials %q, want both for a change, or neither", line, refused, r.denials)
		}

		r.rights = nil
		resp := r.do(line, sent)
		if want := request.AsksForChange(); len(resp.Records) > 0 != want || resp.Change != "" != want {
			t.Errorf("%s: got %d records and the audit text %q, want any only if it is audited (%t)", line, len(resp.Records), resp.Change, want)
		}
		if strings.Contains(resp.Change, secret) {
			t.Errorf("%s: got the audit text %q, want no secret", line, resp.Change)
		}
	}
}

func referring(name, to string) string {
	return body(record(name, `{"name":"part","type":"`+to+`"}`), fmt.Sprintf(`"references":[{"name":%q,"subject":%[1]q,"version":1}]`, to))
}

func TestAReaderGetsTheSchemasOfItsTopicAndNoOthers(t *testing.T) {
	r := newRig(t)
	r.register("Money", body(record("Money")))
	own := r.register("orders-Order", referring("Order", "Money"))
	r.register("orders-shop.M.N", body(`syntax = "proto3"; package shop; message M { message N {} }`, protobuf))
	r.register("orders-new-order", body(`{"title":"new-order"}`, `"schemaType":"JSON"`))
	neighbour := r.register("orders-eu-Order", body(record("Order")))
	r.register("orders-eu-value", body(`{"title":"eu-value"}`, `"schemaType":"JSON"`))
	r.register("orders-archive", body(record("Other")))
	unowned := r.register("shop.Refund", body(record("shop.Refund")))

	r.rights = []string{"DESCRIBE orders"}
	r.want("GET /subjects", "", `["Money","orders-Order","orders-new-order","orders-shop.M.N"]`)
	r.want(fmt.Sprint("GET /schemas/ids/", own), "", "Order")
	r.want("GET /subjects/Money/versions/1", "", `"id":1`)
	if len(r.denials) > 0 {
		t.Errorf("got the audited denials %q, want none", r.denials)
	}
	r.want(fmt.Sprint("GET /schemas/ids/", neighbour), "", "DESCRIBE on the topic of one of its subjects")
	r.want(fmt.Sprint("GET /schemas/ids/", unowned), "", "DESCRIBE on the topic 'shop.Refund'")

	r.with.Visiting = true
	r.want(fmt.Sprint("GET /schemas/ids/", unowned), "", "one of its subjects")
	r.want("GET /config", "", "DESCRIBE on the topic '_schemas'")
}

func TestADenyWinsOverAReference(t *testing.T) {
	r := newRig(t)
	r.register("Cents", body(record("Cents")))
	r.register("Salary", referring("Salary", "Cents"))
	r.register("orders-value", referring("Order", "Salary"))
	r.want("DELETE /subjects/orders-value", "", "[1]")
	r.rights = []string{"DESCRIBE orders"}
	r.want("GET /subjects", "", `["Cents","Salary"]`)
	r.with.Denied = func(topic string) bool { return topic == "Salary" }
	r.want("GET /subjects", "", "[]")
	r.want("GET /schemas/ids/2", "", "40301")
}

func TestAnAliasNeedsTheRightToItsTarget(t *testing.T) {
	r := newRig(t)
	r.rights = []string{"ALTER_CONFIGS orders", "DESCRIBE public"}
	r.want("PUT /config/orders-value", `{"alias":"salaries-value"}`, "DESCRIBE on the topic 'salaries'")
	r.want("PUT /config/orders-value", `{"alias":"public-value"}`, `"alias"`)
}

func TestTheRefusalOfAnIDNamesTheTargetOfAnAlias(t *testing.T) {
	r := newRig(t)
	r.register("shared-value", body(record("Order")))
	r.want("PUT /config/orders-value", `{"alias":"shared-value"}`, `"alias"`)
	r.rights = []string{"DESCRIBE orders"}
	r.want("GET /schemas/ids/1", "", "DESCRIBE on the topic 'shared'")
	r.rights = []string{"DESCRIBE dlq.orders"}
	r.want("GET /schemas/ids/1", "", "the topic that it came from")
}

func TestATitleBesideARefNamesTheRecord(t *testing.T) {
	r := newRig(t)
	r.register("orders-Order", body(`{"title":"Order","$ref":"#/definitions/O","definitions":{"O":{"type":"object"}}}`, `"schemaType":"JSON"`))
	r.rights = []string{"DESCRIBE orders"}
	r.want("GET /schemas/ids/1", "", "definitions")
}

func TestAShareHasOnlyItsTopicsSubjectsAndTheirReferences(t *testing.T) {
	r := newRig(t)
	r.register("Money", body(record("Money")))
	order := r.register("orders-value", referring("Order", "Money"))
	r.register("private-copy-value", referring("Order", "Money"))
	private := r.register("private", referring("private", "Money"))
	r.want("PUT /config", `{"defaultMetadata":{"properties":{"token":"private"}}}`, "token")
	r.want("PUT /config/orders-key", `{"alias":"private"}`, "alias")

	r.sharedAs = "incoming"
	r.want("GET /subjects", "", `["Money","orders-value"]`)
	r.want(fmt.Sprint("GET /schemas/ids/", order), "", "Order")
	r.want("GET /subjects/incoming-value/versions/latest", "", "Order")
	r.want("POST /subjects/incoming-value", referring("Order", "Money"), `"version":1`)
	r.want("GET /subjects/Money/versions/1", "", "Money")
	r.want(fmt.Sprint("GET /schemas/ids/", private), "", "40403")
	for _, route := range registry.Routes() {
		for _, subject := range []string{"incoming-value", "incoming-key", "Money", "private"} {
			for _, number := range []int32{1, order, private} {
				line := route[0] + " " + strings.NewReplacer("{subject}", subject, "{own}", subject, "*", fmt.Sprint(number)).Replace(route[1])
				if resp := r.do(line, body(record("New"))); len(resp.Records) > 0 || strings.Contains(string(resp.Body), "private") {
					t.Errorf("%s: got %d records and %s, want no change and nothing private", line, len(resp.Records), resp.Body)
				}
			}
		}
	}
}
