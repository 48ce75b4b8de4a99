package group

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/acl"
)

func TestAnExpressionMatchesWhatAllItsSubscribersMayDescribe(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"ta": 1, "tb": 1, "tc": 1})
	grant := func(user, topic string) {
		b := acl.Binding{
			Pattern:   acl.Pattern{Type: acl.Topic, Name: topic, PatternType: acl.Literal},
			Principal: "User:" + user, Host: "*", Operation: acl.Describe, Permission: acl.Allow,
		}
		d, err := w.image.Apply(w.image.Offset()+1, 1, b.Record(topicOf(user+topic)))
		if err != nil {
			t.Fatal(err)
		}
		w.image = d.Image()
		w.Do(&NewImage{Image: w.image})
	}
	join := func(user, expression string) *modern {
		m := w.modern("g", user)
		m.regex = &expression
		m.subject = new(acl.NewSubject("User:"+user, "/127.0.0.1", false))
		return m.beat()
	}
	grant("a", "ta")
	grant("a", "tb")
	grant("b", "tb")
	a := join("a", "t.*")
	expect := func(when string, want ...string) {
		t.Helper()
		w.After(regexRefreshMinInterval + time.Second)
		a.beat()
		w.work()
		if got := w.consumers("g").Resolved["t.*"].Topics; !slices.Equal(got, want) {
			t.Fatalf("%s: the expression matches %v, want %v", when, got, want)
		}
	}
	expect("alone", "ta", "tb")
	b := join("b", "t.*")
	expect("with a member that has fewer rights", "tb")
	b.leave(-1)
	expect("after it left", "ta", "tb")
	grant("a", "tc")
	expect("after a grant", "ta", "tb", "tc")
	join("b", "tb|tc")
	expect("beside another expression", "ta", "tb", "tc")
}
