package group

import (
	"maps"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const acme tenant.Prefix = "_t1aaaaa-"

// tellConfig changes the metadata; an empty value removes the key.
func (w *world) tellConfig(kind metadata.ResourceType, resource, key, value string) {
	r := &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: key}
	if value != "" {
		r.Value = &value
	}
	d := metadata.NewDelta(w.image)
	if err := d.Apply(w.image.Offset()+1, 1, r); err != nil {
		w.T.Fatal(err)
	}
	w.image = d.Image()
	w.config.Image = w.image
	w.Do(&NewImage{Image: w.image, DeletedTenants: true})
}

func TestOffsetsOutlastASuspensionByTheirRetention(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 1})
	w.commitOutside(acme.Add("g"), "t", 0, 1)
	w.commitOutside("other", "t", 0, 1)
	w.tellConfig(metadata.ResourceTenant, "acme", tenant.PrefixKey, string(acme))
	w.tellConfig(metadata.ResourceTenant, "acme", tenant.SuspendedKey, string(tenant.Suspended))
	w.After(9 * time.Hour)
	w.state("other", "Dead")

	resumed := metadata.ResumptionRecord(acme, w.Now).(*metarecord.ConfigRecord)
	w.tellConfig(metadata.ResourcePast, resumed.ResourceName, resumed.Name, *resumed.Value)
	w.tellConfig(metadata.ResourceTenant, "acme", tenant.SuspendedKey, "")
	w.reload()
	w.After(50 * time.Minute)
	if f := w.fetch(acme.Add("g"), "t", 0, false); f.Offset != 1 {
		t.Fatalf("got %+v, want the offset 1", f)
	}
	w.After(25 * time.Minute)
	w.state(acme.Add("g"), "Dead")
}

func TestOnlyARecordedDeletionTakesATenantsGroups(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 1})
	w.client(acme.Add("classic")).alone("x").commit("t", 0, 1)
	w.modern(acme.Add("modern"), "a", "t").beat()
	w.verified(txnCommit(7, 0, acme.Add("open"), 0, 1))
	kept := []string{"_t2bbbbb-unknown", "operator"}
	for _, id := range append(kept, acme.Add("simple")) {
		w.commitOutside(id, "t", 0, 1)
	}
	if len(w.m.groups) != 6 {
		t.Fatalf("got %v, want 6 groups", w.m.groups)
	}
	w.tellConfig(metadata.ResourcePast, metadata.DeletedTenants.Resource().Name, string(acme), "1")
	w.After(3 * time.Second)
	for _, m := range []*Machine{w.m, w.replay()} {
		if got := slices.Sorted(maps.Keys(m.groups)); !slices.Equal(got, kept) || m.offsets.Len() != len(kept) {
			t.Errorf("got the groups %v with %d offsets, want %v with one each", got, m.offsets.Len(), kept)
		}
	}
}
