package acls

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
)

func TestCandidatesHaveEveryMatchOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "ab", "abc", "b", "*"}
	principals := []string{"User:a", "User:b", "User:*"}
	hosts := []string{"*", "10.0.0.1"}
	pick := func(from []string) string { return from[random.IntN(len(from))] }
	maybe := func(from []string) *string { return []*string{nil, new(pick(from))}[random.IntN(2)] }
	c := newACLCandidates()
	for range 40 {
		pattern := acl.Pattern{Type: acl.Topic, Name: pick(names), PatternType: acl.Literal + kmsg.ACLResourcePatternType(random.IntN(2))}
		c.add(&deletable{Binding: acl.Binding{Pattern: pattern, Principal: pick(principals), Host: pick(hosts)}})
	}
	for range 1000 {
		f := &acl.Filter{
			ResourceType: acl.Topic, ResourceName: maybe(names), ResourcePatternType: kmsg.ACLResourcePatternType(1 + random.IntN(4)),
			Principal: maybe(principals), Host: maybe(hosts),
		}
		count := func(list []*deletable) int {
			return len(slices.DeleteFunc(slices.Clone(list), func(d *deletable) bool { return !f.Matches(&d.Binding) }))
		}
		if got, want := count(c.of(f)), count(c.all); got != want {
			t.Fatalf("%+v: the candidates have %d matches, want %d", f, got, want)
		}
	}
	if got := c.of(&acl.Filter{ResourceName: new("other"), ResourcePatternType: acl.Literal}); len(got) > 0 {
		t.Errorf("a name without ACLs has %d candidates, want none", len(got))
	}
}
