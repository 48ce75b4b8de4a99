package acl

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
)

// report returns a report's JSON, or the name of its error.
func (c *secured) report(user, name, query string) []byte {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(report.Tag, fmt.Appendf(nil, `{%s"name":%q}`, query, name))
	resp := c.ask(api.Broker, user, req).(*kmsg.DescribeClusterResponse)
	if resp.ErrorCode != 0 {
		return []byte(errcode.Code(resp.ErrorCode).Name())
	}
	return report.Field(&resp.UnknownTags)
}

func TestReportsShowOnlyWhatTheClientMaySee(t *testing.T) {
	slots.Parallel(t)
	groups := right{acl.Describe, acl.Group}
	topics := right{acl.Describe, acl.Topic}
	c := start(t, map[string][]entry{
		"team": entries(kmsg.ACLPermissionTypeAllow, "mine", groups, topics), "grouper": entries(kmsg.ACLPermissionTypeAllow, "mine", groups),
	})
	a, prefixA := c.tenant("acme")
	b, prefixB := c.tenant("globex")
	for in, words := range map[*secured][]string{c: {"mine", "private"}, a: {"mine"}, b: {"private"}} {
		for _, n := range in.names(words...) {
			in.populate(n)
		}
	}
	const denied, empty = "CLUSTER_AUTHORIZATION_FAILED", `"rows":[]`
	for _, x := range []struct {
		in                      *secured
		user, name, query, want string
	}{
		{c, "team", "lag", "", `"topic":"mine.topic"`},
		{c, "team", "lag", `"topics":["private.topic"],`, empty},
		{c, "grouper", "lag", `"topics":["mine.topic"],`, empty},
		{c, "team", "hot-partitions", "", `"topic":"mine.topic"`},
		{c, "team", "throughput", `"topics":["mine.topic"],`, `"rows"`},
		{c, "team", "throughput", `"topics":["private.topic"],`, "TOPIC_AUTHORIZATION_FAILED"},
		{c, "team", "throughput", "", denied},
		{c, "team", "connections", "", denied},
		{c, "team", "clients", "", denied},
		{c, "team", "slow-replicas", "", denied},
		{c, "team", "services", "", denied},
		{a, superUser, "lag", "", `"topic":"mine.topic"`},
		{a, superUser, "lag", `"groups":["mine.group"],`, `"group":"mine.group"`},
		{a, superUser, "lag", `"tenant":"` + prefixB + `",`, `"topic":"mine.topic"`},
		{a, superUser, "lag", `"topics":["` + prefixB + `private.topic"],`, empty},
		{a, superUser, "hot-partitions", "", `"topic":"mine.topic"`},
		{a, superUser, "connections", `"limit":1,`, `"listener":"ACME"`},
		{a, superUser, "clients", `"user":"` + superUser + `",`, `"principal":"User:` + superUser},
		{a, superUser, "slow-replicas", "", denied},
		{a, superUser, "full-disks", "", denied},
		{a, superUser, "strays", "", denied},
		{a, superUser, "services", "", denied},
	} {
		got := x.in.report(x.user, x.name, x.query)
		what := fmt.Sprintf("%s {%s} as %s", x.name, x.query, x.user)
		c.lacks(what, got, prefixA, prefixB, "private", "GLOBEX", "__consumer_offsets", "omitted")
		if !bytes.Contains(got, []byte(x.want)) {
			t.Errorf("%s: got %s, want %s", what, got, x.want)
		}
	}
	if got := c.report(superUser, "lag", ""); !bytes.Contains(got, []byte(prefixB+"private.topic")) {
		t.Errorf("got %s, want the operator to see the stored names", got)
	}
}
