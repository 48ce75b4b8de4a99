package plan

import (
	"fmt"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// GroupConfig is one config of a group.
type GroupConfig struct{ Group, Key string }

const groupConfigKeyFormat = "group-config:%q %q"

// LedgerKey returns the key by which a link remembers the config.
func (c GroupConfig) LedgerKey() string { return fmt.Sprintf(groupConfigKeyFormat, c.Group, c.Key) }

func (c GroupConfig) String() string { return c.Group + " " + c.Key }

// GroupConfigPlan has the values to write. An empty one removes its config.
type GroupConfigPlan struct {
	LedgerPlan
	Set map[GroupConfig]string
}

// FollowedGroupConfigs returns the configs that a link has set.
func (a Access) FollowedGroupConfigs() []GroupConfig { return groupConfigsIn(Created(a.Image, a.Link)) }

// TakenGroupConfigs returns the configs that the source has taken from this cluster.
func (a Access) TakenGroupConfigs() []GroupConfig { return groupConfigsIn(a.Taken) }

func groupConfigsIn(ledger map[string]string) (all []GroupConfig) {
	for key := range ledger {
		var c GroupConfig
		if _, err := fmt.Sscanf(key, groupConfigKeyFormat, &c.Group, &c.Key); err == nil {
			all = append(all, c)
		}
	}
	return all
}

// GroupConfigs plans for the configs that are set on selected groups at the source. A group that was not read stays as it is.
func (a Access) GroupConfigs(source map[string]map[string]string) GroupConfigPlan {
	p := GroupConfigPlan{LedgerPlan: a.newLedger(), Set: map[GroupConfig]string{}}
	local := func(c GroupConfig) string {
		return a.Image.Config(metadata.ResourceGroup, a.Link.Prefix.Add(c.Group))[c.Key]
	}
	for group, configs := range source {
		for key, value := range configs {
			if c := (GroupConfig{group, key}); value != "" && p.follow(c.LedgerKey(), c.String(), value, local(c)) {
				p.Set[c] = value
			}
		}
	}
	for _, c := range a.FollowedGroupConfigs() {
		configs, read := source[c.Group]
		switch {
		case !a.Selects(c.Group):
			p.StoreAfter[c.LedgerKey()] = ""
		case read && configs[c.Key] == "":
			if p.unfollow(c.LedgerKey(), c.String(), local(c)) {
				p.Set[c] = ""
			}
		}
	}
	for _, c := range a.TakenGroupConfigs() {
		if configs, read := source[c.Group]; read && configs[c.Key] == "" {
			p.noteMissing(c.LedgerKey(), c.String(), local(c))
		}
	}
	return p
}
