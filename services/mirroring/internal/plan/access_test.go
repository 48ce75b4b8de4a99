package plan

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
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
	for _, c := range []struct {
		name, user, topic              string
		fence, atSource, here, created bool
		// want has c for create, r for remember, d for delete, f for forget and s for skip.
		want string
	}{
		{name: "new", user: "alice", topic: "in", atSource: true, want: "cr"},
		{name: "wildcards", user: "*", topic: "*", atSource: true, want: "cr"},
		{name: "a crash after remembering", user: "alice", topic: "in", atSource: true, created: true, want: "c"},
		{name: "in step", user: "alice", topic: "in", atSource: true, here: true, created: true},
		{name: "the operator's is not adopted", user: "alice", topic: "in", atSource: true, here: true},
		{name: "nor deleted", user: "alice", topic: "in", here: true},
		{name: "deleted at the source", user: `CN=a "b", O=c`, topic: "in", here: true, created: true, want: "df"},
		{name: "not selected", user: "root", topic: "in", atSource: true},
		{name: "no longer selected", user: "root", topic: "in", here: true, created: true, want: "f"},
		{name: "a promoted topic's", user: "alice", topic: "out", here: true, created: true, want: "f"},
		{name: "new after the promotion", user: "alice", topic: "out", atSource: true},
		{name: "an unrelated local topic's", user: "alice", topic: "local", atSource: true, want: "s"},
		{name: "the fence", fence: true, user: "*", topic: "in", atSource: true, want: "s"},
	} {
		b := FenceACL(c.topic)
		if !c.fence {
			b.Principal, b.Permission = "User:"+c.user, acl.Allow
		}
		stored := b
		stored.Principal = "User:" + prefix + c.user
		var source []acl.Binding
		var records []metarecord.Record
		if c.atSource {
			source = append(source, b)
		}
		if c.here {
			records = append(records, stored.Record(uuid.UUID{1}))
		}
		if c.created {
			records = append(records, remembered(ACLKey(stored), "created"))
		}
		p := accessOf(t, records...).ACLs(source)
		got := letters("crdfs", len(p.Create), len(p.Remember), len(p.Delete), len(p.Settle), len(p.Skipped))
		if got != c.want || slices.ContainsFunc(slices.Concat(p.Create, p.Delete), func(b acl.Binding) bool { return b != stored }) {
			t.Errorf("%s: got %q, %+v; want %q for %v", c.name, got, p, c.want, stored)
		}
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
		got := letters("cdfs", len(p.Set), len(p.Remove), len(p.Settle), len(p.Skipped))
		if got != c.want || p.Remember[stored.LedgerKey()] != c.remember || len(p.Set) > 0 && p.Set[stored] != c.source {
			t.Errorf("%s: got %q, %+v; want %q, remembering %q", c.name, got, p, c.want, c.remember)
		}
	}
}

func FuzzLedgerKeys(f *testing.F) {
	f.Add("User:CN=a \"b\",\n\xff", "", `acl:3 4 2 3 "a`)
	f.Fuzz(func(t *testing.T, a, b, junk string) {
		parseACLKey(junk)
		parseQuotaKey(junk)
		binding := FenceACL(a)
		binding.Principal, binding.Host, binding.Operation = b, junk, acl.TwoPhaseCommit
		if got, ok := parseACLKey(ACLKey(binding)); !ok || got != binding {
			t.Errorf("got %+v, want %+v", got, binding)
		}
		quota := Quota{metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: a}, ClientID: metadata.QuotaName{Default: true, Name: b}}, junk}
		if got, ok := parseQuotaKey(quota.LedgerKey()); !ok || !reflect.DeepEqual(got, quota) {
			t.Errorf("got %+v, want %+v", got, quota)
		}
	})
}
