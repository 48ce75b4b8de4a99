package metadata

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var holders = []tenant.Prefix{"_t1aaaaa-", "_t2bbbbb-", ""}

// drawHeld returns records that create, change or remove one entry.
func drawHeld(t *rapid.T, i *Image, serial *byte) []metarecord.Record {
	name := rapid.SampledFrom(holders).Draw(t, "tenant").Add(rapid.SampledFrom([]string{"a", "bb"}).Draw(t, "name"))
	remove := rapid.Bool().Draw(t, "remove")
	key := rapid.SampledFrom([]string{"x", "yy"}).Draw(t, "key")
	*serial++
	one := func(r metarecord.Record) []metarecord.Record { return []metarecord.Record{r} }
	switch topic, kind := i.TopicByName(name), rapid.IntRange(0, 5).Draw(t, "kind"); {
	case kind == 0 && topic == nil:
		return []metarecord.Record{&metarecord.TopicRecord{Name: name, TopicID: id(*serial)}, partitionRecord(id(*serial), 0, 1)}
	case kind == 0 && remove:
		return one(&metarecord.RemoveTopicRecord{TopicID: topic.ID})
	case kind == 0:
		return one(partitionRecord(topic.ID, int32(len(topic.Partitions)), 1))
	case kind == 1:
		r := &metarecord.ConfigRecord{ResourceName: name, Name: key}
		r.ResourceType = int8(rapid.SampledFrom([]ResourceType{ResourceTopic, ResourceGroup, ResourceClientMetrics}).Draw(t, "type"))
		if !remove {
			r.Value = new(rapid.StringN(0, 9, -1).Draw(t, "value"))
		}
		return one(r)
	case kind == 2:
		aclID := uuid.UUID{byte(len(name)), name[len(name)/4]}
		if i.ACL(aclID) != nil {
			return one(&metarecord.RemoveAccessControlEntryRecord{ID: aclID})
		}
		return one(&metarecord.AccessControlEntryRecord{ID: aclID, Principal: "User:" + name, ResourceName: key})
	case kind == 3 && remove && i.ScramCredential(name, int8(len(key))) != nil:
		return one(&metarecord.RemoveUserScramCredentialRecord{Name: name, Mechanism: int8(len(key))})
	case kind == 3:
		return one(&metarecord.UserScramCredentialRecord{Name: name, Mechanism: int8(len(key))})
	case kind == 4 && remove:
		return one(&metarecord.RemoveDelegationTokenRecord{TokenID: name})
	case kind == 4:
		return one(&metarecord.DelegationTokenRecord{TokenID: name, Owner: "User:" + name, Renewers: []string{key}})
	}
	return one(&metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: "client-id", Name: &name}}, Key: key, Value: 1, Remove: remove})
}

func TestHoldingsFollowEveryChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var serial byte
		image := Empty("c")
		for range rapid.IntRange(1, 12).Draw(t, "deltas") {
			before := image
			delta := NewDelta(image)
			for range rapid.IntRange(1, 6).Draw(t, "changes") {
				records := drawHeld(t, image, &serial)
				step, err := image.Apply(image.Offset()+1, 1, records...)
				if err != nil || delta.Apply(image.Offset()+1, 1, records...) != nil {
					t.Fatalf("apply %+v: %v", records, err)
				}
				image = step.Image()
			}
			loaded, err := Empty("c").Apply(image.Offset(), 1, contents(image)...)
			if err != nil {
				t.Fatal(err)
			}
			for _, got := range []*Image{image, delta.Image(), Diff(before, loaded.Image()).Image()} {
				checkHoldings(t, got, loaded.Image())
			}
		}
	})
}

func checkHoldings(t *rapid.T, got, loaded *Image) {
	for _, p := range holders[:2] {
		if got.TenantUsage(p) != loaded.TenantUsage(p) {
			t.Fatalf("%s: got the usage %v, want %v as from a snapshot", p, got.TenantUsage(p), loaded.TenantUsage(p))
		}
		want := slices.DeleteFunc(slices.Collect(got.Topics()), func(topic *Topic) bool { return !p.Owns(topic.Name) })
		own := slices.Collect(got.TopicsOf(p))
		if len(own) != len(want) || int64(len(own)) != got.TenantUsage(p)[tenant.Topics] ||
			slices.ContainsFunc(want, func(topic *Topic) bool { return !slices.Contains(own, topic) }) {
			t.Fatalf("%s: got the topics %v, want %v", p, own, want)
		}
	}
	var want []string
	for r := range got.configs.all() {
		if r.Type == ResourceClientMetrics {
			want = append(want, r.Name)
		}
	}
	slices.Sort(want)
	if !slices.Equal(got.ConfigResources(ResourceClientMetrics), want) {
		t.Fatalf("got the subscriptions %v, want %v", got.ConfigResources(ResourceClientMetrics), want)
	}
}
