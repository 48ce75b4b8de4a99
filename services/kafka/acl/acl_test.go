package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka/errcode"
)

var (
	anyName    = rapid.StringOfN(rapid.SampledFrom([]rune("ab*é\x00")), 1, 3, -1)
	anyBinding = rapid.Custom(func(t *rapid.T) Binding {
		return Binding{
			Pattern:   Pattern{oneOf(t, Topic, Topic, Group), anyName.Draw(t, "name"), oneOf(t, Literal, Prefixed)},
			Principal: oneOf(t, "User:a", "User:ab", Everyone), Host: oneOf(t, "*", "10.0.0.1", "10.0.0.3/31", "0.0.0.0/0", "::1", "::/64", "db"),
			Operation: oneOf(t, All, Write, Describe, Create, AlterConfigs), Permission: oneOf(t, Allow, Allow, Deny),
		}
	})
)

func oneOf[V any](t *rapid.T, values ...V) V { return rapid.SampledFrom(values).Draw(t, "value") }

// scan decides by looking at every ACL.
func scan(acls []Binding, principal, host string, op Operation, name string, byDefault bool) bool {
	allowed := false
	for _, b := range acls {
		if b.Type != Topic || !b.Covers(name) {
			continue
		}
		byDefault = false
		cidr, _ := netip.ParsePrefix(b.Host)
		if b.Principal != principal && b.Principal != Everyone || b.Host != "*" && b.Host != host && !cidr.Contains(netip.MustParseAddr(host)) {
			continue
		}
		direct := b.Operation == op || b.Operation == All
		if direct && b.Permission == Deny {
			return false
		}
		implied := b.Operation == Write && op == Describe || b.Operation == AlterConfigs && op == DescribeConfigs
		allowed = allowed || b.Permission == Allow && (direct || implied)
	}
	return allowed || byDefault
}

func TestTheIndexDecidesLikeAScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		acls := rapid.SliceOfN(anyBinding, 5, 40).Draw(t, "acls")
		var index *Index
		for _, b := range acls {
			index = index.With(b)
		}
		// Removing ACLs leaves the earlier versions as they were.
		var versions []*Index
		for _, b := range acls {
			versions = append(versions, index)
			index = index.Without(b)
		}
		if *index != (Index{}) {
			t.Fatalf("got %+v after removing every ACL, want an empty index", *index)
		}
		for i, index := range versions {
			principal := oneOf(t, "User:a", "User:ab", "User:c")
			host := oneOf(t, "10.0.0.1", "10.0.0.2", "::1")
			open := oneOf(t, false, true)
			op := oneOf(t, Write, Describe, DescribeConfigs)
			name := anyName.Draw(t, "name")
			s := NewSubject(principal, "/"+host, open)
			if got, want := index.Authorize(&s, op, Topic, name).Allowed, scan(acls[i:], principal, host, op, name, open); got != want {
				t.Fatalf("%s on %q with ACLs from %d: got %v, want %v", op, name, i, got, want)
			}
			writes := func(name string) bool { return scan(acls[i:], principal, host, Write, name, open) }
			want := writes("z") || slices.ContainsFunc(acls, func(b Binding) bool { return writes(b.Name) || writes(b.Name+"z") })
			if got := index.AuthorizeAny(&s, Write, Topic).Allowed; got != want {
				t.Fatalf("WRITE on any topic with ACLs from %d: got %v, want %v", i, got, want)
			}
			if got, want := index.Contains(acls[0]), slices.Contains(acls[i:], acls[0]); got != want {
				t.Fatalf("contains the first ACL with ACLs from %d: got %v, want %v", i, got, want)
			}
		}
	})
}

func aliceReads() Binding {
	return Binding{Pattern{Topic, "orders", Literal}, "User:alice", Wildcard, Read, Allow}
}

func TestADenialBeatsAGrant(t *testing.T) {
	wider := aliceReads()
	wider.Pattern = Pattern{Topic, "ord", Prefixed}
	wider.Principal = Everyone
	alice := NewSubject("User:alice", "/10.0.0.1", true)
	for _, pair := range [][2]Binding{{aliceReads(), aliceReads()}, {aliceReads(), wider}, {wider, aliceReads()}} {
		grant := pair[0]
		denial := pair[1]
		denial.Permission = Deny
		for _, index := range []*Index{new(Index).With(grant).With(denial), new(Index).With(denial).With(grant)} {
			if index.Authorize(&alice, Read, Topic, "orders").Allowed {
				t.Errorf("%v beats %v, want the denial to win", grant, denial)
			}
		}
	}
}

func TestHostsAreComparedAsAddresses(t *testing.T) {
	for _, c := range []struct {
		acl, client string
		want        bool
	}{
		{"::1", "/0:0:0:0:0:0:0:1", true}, {"10.0.0.1", "/::ffff:10.0.0.1", true}, {"::ffff:10.0.0.0/104", "/10.1.2.3", true},
		{"fe80::/10", "/fe80::1%eth0", true}, {"::/0", "/10.0.0.1", false}, {"10.0.0.1", "/10.0.0.10", false},
		{"192.168.001.010", "/192.168.1.10", true}, {"192.168.001.010", "/192.168.1.8", false}, {"10.0.0.00", "/10.0.0.0", true},
		{"localhost", "/127.0.0.1", false}, {"0.0.0.0/0", "", false}, {"*", "", true},
	} {
		b := aliceReads()
		s := NewSubject("User:alice", c.client, false)
		b.Host = c.acl
		if got := new(Index).With(b).Authorize(&s, Read, Topic, "orders").Allowed; got != c.want {
			t.Errorf("host %q, client %q: got %v, want %v", c.acl, c.client, got, c.want)
		}
	}
}

func TestValidate(t *testing.T) {
	for name, edit := range map[string]func(*Binding){
		"other cluster":  func(b *Binding) { b.Type = Cluster },
		"no name":        func(b *Binding) { b.Name = "" },
		"long name":      func(b *Binding) { b.Name = strings.Repeat("a", 1<<15) },
		"any type":       func(b *Binding) { b.Type = kmsg.ACLResourceTypeAny },
		"match":          func(b *Binding) { b.PatternType = kmsg.ACLResourcePatternTypeMatch },
		"operation 16":   func(b *Binding) { b.Operation = 16 },
		"any permission": func(b *Binding) { b.Permission = kmsg.ACLPermissionTypeAny },
		"no colon":       func(b *Binding) { b.Principal = "alice" },
		"no host":        func(b *Binding) { b.Host = "" },
		"33 bits":        func(b *Binding) { b.Host = "10.0.0.0/33" },
	} {
		b := aliceReads()
		edit(&b)
		if err := b.Validate(cidrMetadataVersion); errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("%s: got %v, want INVALID_REQUEST", name, err)
		}
	}
	b := aliceReads()
	b.Host = "10.1.2.3/8"
	if now, before := b.Validate(32), b.Validate(31); now != nil || errcode.Of(before) != errcode.UnsupportedVersion {
		t.Errorf("a CIDR host: got %v at 4.4-IV1 and %v before, want nil and UNSUPPORTED_VERSION", now, before)
	}
}

// BenchmarkAuthorize checks against 10,000 ACLs that differ in one dimension at a time, and in all.
func BenchmarkAuthorize(b *testing.B) {
	user := func(i int) string { return fmt.Sprintf("User:service-%d", i) }
	topic := func(i int) string { return fmt.Sprintf("team-%d.%s%d", i%97, strings.Repeat("x", i%60), i) }
	host := func(i int) string { return fmt.Sprintf("10.0.%d.%d", i/256, i%256) }
	for name, vary := range map[string]func(*Binding, int){
		"principals": func(a *Binding, i int) {
			a.Name = Wildcard
			a.Principal = user(i)
		},
		"topics": func(a *Binding, i int) { a.Name = topic(i) },
		"prefixes": func(a *Binding, i int) {
			a.Name = topic(i)
			a.PatternType = Prefixed
		},
		"hosts": func(a *Binding, i int) { a.Host = host(i) },
		"mixed": func(a *Binding, i int) {
			a.Name = topic(i)
			a.Principal = user(i % 500)
			a.Host = host(i) + "/24"
		},
	} {
		b.Run(name, func(b *testing.B) {
			var index *Index
			subjects := make([]Subject, 10_000)
			names := make([]string, 10_000)
			for i := range subjects {
				a := aliceReads()
				vary(&a, i)
				index = index.With(a)
				subjects[i] = NewSubject(a.Principal, host(i), false)
				names[i] = strings.Clone(a.Name)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i = (i + 7919) % len(names) {
				if !index.Authorize(&subjects[i], Read, Topic, names[i]).Allowed {
					b.Fatalf("check %d was denied, want it allowed", i)
				}
			}
		})
	}
}
