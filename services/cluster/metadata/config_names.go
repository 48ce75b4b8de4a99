package metadata

import (
	"maps"
	"slices"
)

// isListed reports whether an image keeps the names of a type's resources. These are few and asked for with most changes, which
// must not take a pass over the configs of all topics and groups.
func isListed(t ResourceType) bool { return t == ResourceClientMetrics || t.Own().listed }

// ConfigResources are the names of the resources of a type that have dynamic configs, sorted.
func (i *Image) ConfigResources(t ResourceType) []string {
	if isListed(t) {
		return slices.Clone(i.configNames[t])
	}
	var names []string
	for r := range i.configs.all() {
		if r.Type == t {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return names
}

// listConfigNames brings the listed names of the next image up to date.
func (d *Delta) listConfigNames() {
	changed := map[ResourceType][]string{}
	for r := range d.configs.touched {
		if isListed(r.Type) && (d.base.Config(r.Type, r.Name) == nil) != (d.next.Config(r.Type, r.Name) == nil) {
			changed[r.Type] = append(changed[r.Type], r.Name)
		}
	}
	if len(changed) == 0 {
		return
	}
	lists := map[ResourceType][]string{}
	maps.Copy(lists, d.base.configNames)
	for t, names := range changed {
		lists[t] = slices.DeleteFunc(append(names, lists[t]...), func(name string) bool { return d.next.Config(t, name) == nil })
		slices.Sort(lists[t])
	}
	d.next.configNames = lists
}
