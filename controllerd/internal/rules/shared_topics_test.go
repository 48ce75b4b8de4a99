package rules

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestSharedTopicsFromTheirStartToTheirEnd(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	act := func(name string, action tenant.Action, changes map[string][]string) errcode.Code {
		req, _ := tenant.Request(name, action, changes)
		return w.outcomeFor("", req)
	}
	change := func(action tenant.Action, topic, as string) errcode.Code {
		return act("globex", action, map[string][]string{tenant.SharedTopicKey: {topic}, tenant.SharedAsKey: {as}})
	}
	owner := w.limitedTenant(map[string]string{})
	act("globex", tenant.Create, nil)
	reader := w.m.image.Tenants().Named("globex").Prefix
	w.mustCreate(newTopic(owner.Add("orders"), 1, 1), newTopic(owner.Add("stock"), 2, 1), newTopic(reader.Add("own"), 1, 1))
	expect := func(what string, got, want errcode.Code, names string) {
		t.Helper()
		stored := slices.Sorted(maps.Keys(w.m.image.Config(metadata.ResourceShares, string(reader))))
		var readable []string
		for _, topic := range w.m.image.SharedWith(reader).All() {
			readable = append(readable, reader.Cut(topic.Name))
			if owners := w.m.image.Topic(topic.ID); len(topic.Partitions) != len(owners.Partitions) {
				t.Errorf("%s: %s has %d partitions, want %d", what, topic.Name, len(topic.Partitions), len(owners.Partitions))
			}
		}
		if got != want || !slices.Equal(stored, strings.Fields(names)) || !slices.Equal(readable, stored) {
			t.Fatalf("%s: got %s, the shares %q and the topics %q; want %s and %q", what, got.Name(), stored, readable, want.Name(), names)
		}
	}
	expect("a dry run", change(tenant.Share.DryRun(true), "@acme/orders", ""), errcode.None, "")
	expect("an unknown topic", change(tenant.Share, "@acme/none", ""), errcode.ResourceNotFound, "")
	expect("the reader's own topic", change(tenant.Share, "@globex/own", "other"), errcode.InvalidRequest, "")
	expect("a reserved name", change(tenant.Share, "@acme/orders", "__consumer_offsets"), errcode.InvalidTopicException, "")
	expect("the name of a topic", change(tenant.Share, "@acme/orders", "own"), errcode.TopicAlreadyExists, "")
	expect("the owner's name", change(tenant.Share, "@acme/orders", ""), errcode.None, "orders")
	expect("the same again", change(tenant.Share, "@acme/orders", ""), errcode.None, "orders")
	expect("a second name", change(tenant.Share, "@acme/orders", "feed"), errcode.DuplicateResource, "orders")
	expect("the name of a share", change(tenant.Share, "@acme/stock", "orders"), errcode.TopicAlreadyExists, "orders")
	expect("another name", change(tenant.Share, "@acme/stock", "feed"), errcode.None, "feed orders")

	created := w.create(newTopic(reader.Add("feed"), 1, 1))[0]
	expect("a topic of that name", errcode.Code(created.ErrorCode), errcode.TopicAlreadyExists, "feed orders")
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: owner.Add("stock"), Count: 3}}}
	expect("more partitions", w.outcomeFor("", grow), errcode.None, "feed orders")

	for _, names := range [][2]string{{"@acme/stock", ""}, {"@globex/feed", ""}, {"", "feed"}} {
		expect("its end", change(tenant.Unshare, names[0], names[1]), errcode.None, "orders")
		expect("its end again", change(tenant.Unshare, names[0], names[1]), errcode.ResourceNotFound, "orders")
		expect("a new start", change(tenant.Share, "@acme/stock", "feed"), errcode.None, "feed orders")
	}
	expect("the topic's deletion", w.deleteTopic(owner.Add("stock")), errcode.None, "orders")
	expect("the reader's deletion", act("globex", tenant.DeleteWithTopics, nil), errcode.None, "")
	if w.m.image.TopicByName(owner.Add("orders")) == nil {
		t.Error("the owner's topic has gone with its reader")
	}
}
