package plan

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// accessOf is for a link into a tenant that selects all names without "root". It mirrors in, and has promoted out.
func accessOf(t *testing.T, records ...metarecord.Record) Access {
	records = append(records, &metarecord.TopicRecord{Name: prefix + "local", TopicID: uuid.UUID{9}})
	return Access{
		Image: imageOf(t, records...), Link: &mirror.Link{Name: "old", Prefix: prefix}, Mirrors: inAndOut(mirror.Topic{State: mirror.Promoted}),
		Selects: func(name string) bool { return !strings.Contains(name, "root") && !strings.Contains(name, prefix) },
	}
}

func remembered(key, value string) metarecord.Record {
	return config(metadata.ResourceMirror, mirror.CreatedResource("old"), key, value)
}

func TestACLs(t *testing.T) {
	const creating, created, adopted = mirror.ACLCreating, mirror.ACLCreated, mirror.ACLAdopted
	for _, c := range []struct {
		name, user, topic, entry       string
		fence, atSource, here, revoked bool
		// want has c for create, r for remember, d for delete, f for settle and s for skip.
		want, settled string
	}{
		{name: "new", user: "alice", topic: "in", atSource: true, want: "crf", settled: created},
		{name: "wildcards", user: "*", topic: "*", atSource: true, want: "crf", settled: created},
		{name: "a crash after remembering", user: "alice", topic: "in", atSource: true, entry: creating, want: "cf", settled: created},
		{name: "in step", user: "alice", topic: "in", atSource: true, here: true, entry: created},
		{name: "both have it", user: "alice", topic: "in", atSource: true, here: true, want: "f", settled: adopted},
		{name: "only the operator's", user: "alice", topic: "in", here: true},
		{name: "deleted at the source", user: `CN=a "b", O=c`, topic: "in", here: true, entry: created, want: "df"},
		{name: "deleted here", user: "alice", topic: "in", atSource: true, entry: created, want: "s"},
		{name: "revoked after a failover", user: "alice", topic: "in", here: true, revoked: true, want: "d"},
		{name: "granted again", user: "alice", topic: "in", atSource: true, here: true, revoked: true, entry: adopted},
		{name: "revoked for a topic that is not reversed", user: "alice", topic: "local", here: true, revoked: true},
		{name: "not selected", user: "root", topic: "in", atSource: true},
		{name: "no longer selected", user: "root", topic: "in", here: true, entry: created, want: "f"},
		{name: "a promoted topic's", user: "alice", topic: "out", here: true, entry: created},
		{name: "revoked after the promotion", user: "alice", topic: "out", atSource: true, entry: created},
		{name: "and at the source", user: "alice", topic: "out", entry: created, want: "f"},
		{name: "new after the promotion", user: "alice", topic: "out", atSource: true},
		{name: "an unrelated local topic's", user: "alice", topic: "local", atSource: true, want: "s"},
		{name: "copied before that topic", user: "alice", topic: "local", atSource: true, here: true, entry: created, want: "dfs"},
		{name: "the operator's, before that topic", user: "alice", topic: "local", atSource: true, here: true, entry: adopted, want: "fs"},
		{name: "the fence", fence: true, user: "*", topic: "in", atSource: true, want: "s"},
	} {
		b := FenceACL(c.topic)
		if !c.fence {
			b.Principal = "User:" + c.user
			b.Permission = acl.Allow
		}
		stored := b
		stored.Principal = "User:" + prefix + c.user
		source := SourceACLs{Revoked: map[string]bool{mirror.ACLKey(b): c.revoked}}
		var records []metarecord.Record
		if c.atSource {
			source.Bindings = append(source.Bindings, b)
		}
		if c.here {
			records = append(records, stored.Record(uuid.UUID{1}))
		}
		if c.entry != "" {
			records = append(records, remembered(mirror.ACLKey(stored), c.entry))
		}
		p := accessOf(t, records...).ACLs(source)
		got := letters("crdfs", len(p.Create), len(p.StoreBefore), len(p.Delete), len(p.StoreAfter), len(p.Skipped))
		others := slices.ContainsFunc(slices.Concat(p.Create, p.Delete), func(b acl.Binding) bool { return b != stored })
		if got != c.want || others || p.StoreAfter[mirror.ACLKey(stored)] != c.settled {
			t.Errorf("%s: got %q, %+v; want %q and %q for %v", c.name, got, p, c.want, c.settled, stored)
		}
	}
}

func TestWhichDenyLimitsAnAllow(t *testing.T) {
	allow := acl.Binding{
		Pattern:   acl.Pattern{Type: acl.Topic, Name: "pay", PatternType: acl.Prefixed},
		Principal: "User:bob", Host: acl.Wildcard, Operation: acl.Read, Permission: acl.Allow,
	}
	for name, c := range map[string]struct {
		edit func(*acl.Binding)
		want bool
	}{
		"one of its topics": {func(b *acl.Binding) {
			b.Name = "payroll"
			b.PatternType = acl.Literal
		}, true},
		"a shorter prefix": {func(b *acl.Binding) { b.Name = "p" }, true},
		"all topics": {func(b *acl.Binding) {
			b.Name = acl.Wildcard
			b.PatternType = acl.Literal
		}, true},
		"everyone":        {func(b *acl.Binding) { b.Principal = acl.Everyone }, true},
		"what it implies": {func(b *acl.Binding) { b.Operation = acl.Describe }, true},
		"a shorter name": {func(b *acl.Binding) {
			b.Name = "p"
			b.PatternType = acl.Literal
		}, false},
		"another user":       {func(b *acl.Binding) { b.Principal = "User:carol" }, false},
		"another operation":  {func(b *acl.Binding) { b.Operation = acl.Write }, false},
		"groups of the name": {func(b *acl.Binding) { b.Type = acl.Group }, false},
	} {
		deny := allow
		deny.Permission = acl.Deny
		c.edit(&deny)
		if limits(deny, allow) != c.want {
			t.Errorf("%s: got %t, want %t", name, !c.want, c.want)
		}
	}
}

func TestNoAllowFollowsWithoutItsDeny(t *testing.T) {
	allow := FenceACL(acl.Wildcard)
	deny := FenceACL(strings.Repeat("x", maxKeyBytes))
	allow.Permission = acl.Allow
	deny.Operation = acl.All
	if p := accessOf(t).ACLs(SourceACLs{Bindings: []acl.Binding{allow, deny}}); len(p.Create) > 0 || len(p.Skipped) != 2 {
		t.Errorf("got %d ACLs to create and %d skipped, want both skipped", len(p.Create), len(p.Skipped))
	}
}

func letters(all string, counts ...int) (s string) {
	for i, n := range counts {
		s += strings.Repeat(all[i:i+1], n)
	}
	return s
}

func TestQuotas(t *testing.T) {
	quota := Quota{metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Default: true}}, "producer_byte_rate"}
	stored := Quota{metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: prefix}}, quota.Key}
	for _, c := range []struct {
		name         string
		source, here float64
		created      string
		// want has c for set, d for remove, f for settle and s for skip.
		want, remember string
	}{
		{name: "new", source: 1, want: "cf", remember: "1"},
		{name: "in step", source: 1, here: 1, created: "1"},
		{name: "changed", source: 2, here: 1, created: "1", want: "cf", remember: "2 1"},
		{name: "a crash after remembering", source: 2, here: 1, created: "2 1", want: "cf", remember: "2 1"},
		{name: "overridden", source: 2, here: 7, created: "1", want: "s"},
		{name: "the operator's", source: 2, here: 7, want: "s"},
		{name: "removed", here: 1, created: "1", want: "df"},
		{name: "removed, but overridden", here: 7, created: "1", want: "f"},
	} {
		source := map[Quota]float64{{metadata.QuotaEntity{IP: metadata.QuotaName{Set: true, Default: true}}, "connection_creation_rate"}: 5}
		var records []metarecord.Record
		if c.source > 0 {
			source[quota] = c.source
		}
		if c.here > 0 {
			records = append(records, &metarecord.ClientQuotaRecord{Entity: stored.Entity.Parts(), Key: stored.Key, Value: c.here})
		}
		if c.created != "" {
			records = append(records, remembered(stored.LedgerKey(), c.created))
		}
		p := accessOf(t, records...).Quotas(source)
		got := letters("cdfs", len(p.Set), len(p.Remove), len(p.StoreAfter), len(p.Skipped))
		if got != c.want || p.StoreBefore[stored.LedgerKey()] != c.remember || len(p.Set) > 0 && p.Set[stored] != c.source {
			t.Errorf("%s: got %q, %+v; want %q, remembering %q", c.name, got, p, c.want, c.remember)
		}
	}
}

func FuzzLedgerKeys(f *testing.F) {
	f.Add("User:CN=a \"b\",\n\xff", "", `acl:3 4 2 3 "a`)
	f.Fuzz(func(t *testing.T, a, b, junk string) {
		mirror.ParseACLKey(junk)
		parseQuotaKey(junk)
		binding := FenceACL(a)
		binding.Principal = b
		binding.Host = junk
		binding.Operation = acl.TwoPhaseCommit
		if got, ok := mirror.ParseACLKey(mirror.ACLKey(binding)); !ok || got != binding {
			t.Errorf("got %+v, want %+v", got, binding)
		}
		quota := Quota{metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: a}, ClientID: metadata.QuotaName{Default: true, Name: b}}, junk}
		if got, ok := parseQuotaKey(quota.LedgerKey()); !ok || !reflect.DeepEqual(got, quota) {
			t.Errorf("got %+v, want %+v", got, quota)
		}
	})
}
