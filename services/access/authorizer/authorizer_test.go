package authorizer

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// fixture is an authorizer under which alice may read the group "own".
type fixture struct {
	*Authorizer
	image *metadata.Image
	log   bytes.Buffer
}

func allowAlice(op acl.Operation, resource acl.ResourceType, name string) metarecord.Record {
	pattern := acl.Pattern{Type: resource, Name: name, PatternType: acl.Literal}
	return acl.Binding{Pattern: pattern, Principal: "User:alice", Host: "*", Operation: op, Permission: acl.Allow}.Record(uuid.Random())
}

func newFixture(t testing.TB, settings map[string]string, records ...metarecord.Record) *fixture {
	d, err := metadata.Empty("c").Apply(int64(len(records)), 1, append(records, allowAlice(acl.Read, acl.Group, "own"))...)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{image: d.Image()}
	properties := map[string]string{"authorizer.class.name": StandardAuthorizer, "super.users": "User:admin; User:CN=ops,O=x;"}
	maps.Copy(properties, settings)
	f.Authorizer, _, err = parse(properties, slog.New(slog.NewJSONHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelError})))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fixture) access(key int16) *Access {
	return f.Begin(f.image, api.Lookup(key), Client{
		Client: audit.Client{Principal: "User:alice", Host: "/10.0.0.1", ID: "app", Listener: "CLIENT"}, On: api.Broker,
	})
}

func (f *fixture) check(req kmsg.Request) Decision { return f.access(req.Key()).Check(req) }

func TestEveryAPIHasARule(t *testing.T) {
	for spec := range api.On(api.Broker | api.Controller) {
		if ruleFor(spec) == nil && !Inline(kmsg.Key(spec.Key)) {
			t.Errorf("%s has no authorization rule: want Needs in the API table, and an entry in rules if it names resources", spec.Name)
		}
	}
}

func TestInvalidSettingsAreRejected(t *testing.T) {
	for key, value := range map[string]string{"authorizer.class.name": "com.example.Mine", "super.users": "admin", "allow.everyone.if.no.acl.found": "yes"} {
		properties := map[string]string{"authorizer.class.name": StandardAuthorizer}
		properties[key] = value
		if _, err := NewOfCluster(properties, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s=%s: got %v, want an error that names the key", key, value, err)
		}
	}
}

func TestOnlySuperUsersAreTrusted(t *testing.T) {
	f := newFixture(t, map[string]string{"allow.everyone.if.no.acl.found": "TRUE"})
	for principal, want := range map[string]bool{"User:admin": true, "User:CN=ops,O=x": true, "User:Admin": false, "User:ANONYMOUS": false, "": false} {
		if got, fallback := f.Trusts(principal, ""), f.DefaultFor(nil, principal, ""); got != want || (fallback == nil) != want ||
			fallback != nil && !*fallback {
			t.Errorf("%q: trusted is %v with default %v, want %v, and a default of true only if untrusted", principal, got, fallback, want)
		}
	}
}

func TestAuditLine(t *testing.T) {
	f := newFixture(t, nil)
	f.check(&kmsg.HeartbeatRequest{Group: "two\nlines"})
	var got map[string]string
	if err := json.Unmarshal(f.log.Bytes(), &got); err != nil {
		t.Fatalf("got %q (%v), want one JSON object", &f.log, err)
	}
	want := map[string]string{
		"time": got["time"], "level": "INFO", "msg": "access denied", "logger": "audit", "principal": "User:alice", "host": "10.0.0.1", "operation": "READ",
		"resource_type": "GROUP", "resource": "two\nlines", "api": "Heartbeat", "client_id": "app", "listener": "CLIENT", "reason": "no matching ACL",
	}
	if !maps.Equal(got, want) || f.denials.Load() != 1 {
		t.Errorf("got %v and %d denials, want %v and 1", got, f.denials.Load(), want)
	}
}

func TestWhatIsAudited(t *testing.T) {
	many := new(kmsg.DescribeGroupsRequest)
	for i := range 2 * audit.MaxFailures {
		many.Groups = append(many.Groups, strconv.Itoa(i))
	}
	for name, c := range map[string]struct {
		audit string
		req   kmsg.Request
		lines int
	}{
		"a grant by default":    {"denied", &kmsg.HeartbeatRequest{Group: "own"}, 0},
		"a grant on request":    {"all", &kmsg.HeartbeatRequest{Group: "own"}, 1},
		"a denial when off":     {"none", &kmsg.HeartbeatRequest{Group: "other"}, 0},
		"a listing":             {"denied", new(kmsg.ListGroupsRequest), 0},
		"either of two rights":  {"denied", &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t"}}}, 1},
		"more than the maximum": {"denied", many, audit.MaxFailures},
	} {
		f := newFixture(t, map[string]string{"authorizer.audit": c.audit})
		f.check(c.req)
		if got := strings.Count(f.log.String(), "\n"); got != c.lines {
			t.Errorf("%s: got %d lines, want %d", name, got, c.lines)
		}
	}
}

// A coordinator with newer metadata could resolve the id.
func TestAnUnknownTopicIDIsNotForwarded(t *testing.T) {
	v := newFixture(t, nil).check(&kmsg.OffsetCommitRequest{Version: 10, Group: "own", Topics: []kmsg.OffsetCommitRequestTopic{
		{TopicID: uuid.Random(), Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}})
	if resp, _ := v.Response.(*kmsg.OffsetCommitResponse); resp == nil || resp.Topics[0].Partitions[0].ErrorCode != int16(errcode.UnknownTopicId) {
		t.Errorf("got %+v, want UNKNOWN_TOPIC_ID", v.Response)
	}
}

func TestWhoSeesAToken(t *testing.T) {
	for id, token := range map[string]metarecord.DelegationTokenRecord{
		"owned": {Owner: "User:alice"}, "requested": {Requester: "User:alice"}, "renewable": {Renewers: []string{"User:alice"}},
		"by-id": {Owner: "User:carol"}, "by-owner": {Owner: "User:bob"}, "hidden": {Owner: "User:carol", Requester: "User:bob"},
	} {
		token.TokenID = id
		f := newFixture(t, nil, &token, allowAlice(acl.Describe, acl.DelegationToken, "by-id"), allowAlice(acl.DescribeTokens, acl.User, "User:bob"))
		if got, want := f.access(kmsg.DescribeDelegationToken.Int16()).seesToken(id), id != "hidden"; got != want {
			t.Errorf("token %s: visible is %v, want %v", id, got, want)
		}
	}
}

func TestACLsCannotBeManagedWithoutAnAuthorizer(t *testing.T) {
	var off *Authorizer
	resp, err := off.Answer(metadata.Empty("c"), "", &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{
		{ResourceType: acl.Topic, ResourcePatternType: acl.Literal, Operation: acl.Read, PermissionType: acl.Allow},
	}})
	if got, _ := resp.(*kmsg.DeleteACLsResponse); got == nil || got.Results[0].ErrorCode != int16(errcode.SecurityDisabled) {
		t.Errorf("got %+v, %v, want SECURITY_DISABLED", resp, err)
	}
}

// FuzzCheck checks that any request is either answered in its version or still valid after it was narrowed.
func FuzzCheck(f *testing.F) {
	for spec := range api.On(api.Broker | api.Controller) {
		req := kmsg.RequestForKey(spec.Key)
		req.SetVersion(spec.Max)
		f.Add(spec.Key, spec.Max, req.AppendTo(nil))
	}
	z := newFixture(f, map[string]string{"authorizer.audit": "none"}, allowAlice(acl.All, acl.Group, "*"), allowAlice(acl.All, acl.Topic, "0"))
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		req, err := api.Decode(key, version, body)
		if err != nil {
			return
		}
		v := z.check(req)
		if v.Response != nil && (v.Response.Key() != key || v.Response.GetVersion() != version) {
			t.Fatalf("got a %T v%d, want API %d v%d", v.Response, v.Response.GetVersion(), key, version)
		}
		if _, err := api.Decode(key, version, req.AppendTo(nil)); err != nil && v.Narrowed {
			t.Fatalf("decoding the narrowed request: %v", err)
		}
		if _, err := v.Amend(key, version, api.ErrorResponse(req, errcode.RequestTimedOut.Err()).AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
	})
}

// BenchmarkProduce measures all that authorization adds to a produce request, with 10,000 ACLs.
func BenchmarkProduce(b *testing.B) {
	var records []metarecord.Record
	for i := range 10_000 {
		records = append(records, allowAlice(acl.Write, acl.Topic, "orders-"+strconv.Itoa(i)))
	}
	f := newFixture(b, nil, records...)
	b.ReportAllocs()
	for b.Loop() {
		if f.access(kmsg.Produce.Int16()).DeniesTopic(nil, "orders-7919") {
			b.Fatal("the topic was denied, want it allowed")
		}
	}
}

func TestAGroupStaysInItsUsersTenant(t *testing.T) {
	const acme, globex = "_t0aaaaa-", "_t0bbbbb-"
	allow := func(group, topic string) metarecord.Record {
		pattern := acl.Pattern{Type: acl.Topic, Name: topic, PatternType: acl.Literal}
		return acl.Binding{Pattern: pattern, Principal: "Group:" + group, Host: "*", Operation: acl.Read,
			Permission: acl.Allow}.Record(uuid.Random())
	}
	f := newFixture(t, map[string]string{"super.users": "Group:root"}, allow("ops", "a"), allow(acme+"ops", "b"))
	for _, c := range []struct {
		user, group, topic string
		want               bool
	}{
		{"x", "ops", "a", true}, {"x", "root", "c", true}, {acme + "x", "ops", acme + "b", true},
		{"x", "ops", acme + "b", false}, {"x", acme + "ops", acme + "b", false}, {"x", acme + "ops", "b", false},
		{acme + "x", "ops", acme + "a", false}, {acme + "x", "root", acme + "b", false},
		{globex + "x", "ops", globex + "b", false}, {globex + "x", acme + "ops", globex + "b", false},
	} {
		who := Client{Client: audit.Client{Principal: "User:" + c.user}, Groups: principal.NewGroups(c.group)}
		if got := f.Begin(f.image, api.Lookup(kmsg.Fetch), who).Allows(acl.Read, acl.Topic, c.topic); got != c.want {
			t.Errorf("%s in %s may read %s: got %v, want %v", c.user, c.group, c.topic, got, c.want)
		}
	}
}
