package kafkaadmin

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// LastingTiering names a compacted topic that is about to be tiered.
type LastingTiering string

func (t LastingTiering) String() string { return t.Show(nil) }

// Show is String with the names that people read.
func (t LastingTiering) Show(tenants *tenantname.Tenants) string {
	return fmt.Sprintf("Tiering the compacted topic %q cannot be undone in place. Only a restore under another name, with "+
		"remote.storage.enable=false, brings all its keys back to the disks.", tenantname.Name(t).Show(tenants))
}

// LastingTierings returns the existing topics that alterations would move into the object store for good. It leaves out those that
// the cluster would refuse, and what it cannot find out.
func (a *Admin) LastingTierings(ctx context.Context, alterations []Alteration) []LastingTiering {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	changes := map[string][]ConfigChange{}
	for _, c := range alterations {
		if c.Resource.Kind == TopicResource {
			changes[c.Resource.Name] = append(changes[c.Resource.Name], c.ConfigChange)
		}
	}
	names := lists.Filter(sortedKeys(changes), func(name string) bool {
		return slices.ContainsFunc(changes[name], func(c ConfigChange) bool { return c.Name == tieringKey })
	})
	if len(names) == 0 {
		return nil
	}
	described := a.describeLayers(ctx, names)
	names = lists.Filter(names, func(name string) bool {
		before := described[name].alter(name, nil)
		after := described[name].alter(name, alterations)
		return !configdef.RemoteStorageEnable.In(before) && configdef.AsksForRemoteCompaction(after)
	})
	if len(names) == 0 {
		return nil
	}
	tried := lists.Index(names, func(name string) (string, []ConfigChange) { return name, changes[name] })
	refused, _ := a.AlterConfigsOf(ctx, TopicResource, true, tried) // Without an answer, the warning stands.
	return lists.Pick(names, func(name string) (LastingTiering, bool) { return LastingTiering(name), !isForbidden(refused[name]) })
}
