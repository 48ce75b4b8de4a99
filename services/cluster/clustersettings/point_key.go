package clustersettings

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// PointKey returns the id of the key for recovery points; empty if the cluster has stored none.
func PointKey(image metadata.Reader) string {
	return image.Config(metadata.ResourceSettings, stateResource)[pointKeyKey]
}

func (c *Cluster) decidePointKey(at Moment) (records []metarecord.Record) {
	current := PointKey(c.image)
	next := c.nextPointKey(at.Controller)
	if next == current {
		return nil
	}
	if current != "" {
		records = append(records, record(formerKeysResource, current, new(strconv.FormatInt(at.Now.UnixMilli(), 10))))
	}
	return append(records, record(stateResource, pointKeyKey, &next))
}

// nextPointKey begins with the active controller's key, and moves on to one that all controllers have first.
func (c *Cluster) nextPointKey(active int32) string {
	controllers := c.processes.of(configdef.Controllerd)
	withKey := controllers.declared().where(func(p process) bool { return p.Compared[PointKeyFile] != "" })
	current := PointKey(c.image)
	for _, p := range withKey {
		key := p.Compared[PointKeyFile]
		differs := func(other process) bool { return other.Compared[PointKeyFile] != key }
		if current == "" && p.ID == active || controllers.allDeclared() && !slices.ContainsFunc(withKey, differs) {
			return key
		}
	}
	return current
}

// MissingKeys returns the controllers that lack a former key whose recovery points have not expired yet.
func (c *Cluster) MissingKeys(now time.Time) (all []report.Disagreement) {
	former := c.stored(formerKeysResource)
	for _, id := range slices.Sorted(maps.Keys(former)) {
		ms, _ := strconv.ParseInt(former[id], 10, 64) // The controller has written it.
		replaced := time.UnixMilli(ms).UTC()
		if now.Sub(replaced) > configdef.RecoveryPointsRetentionMs.Duration(c.configs()) {
			continue
		}
		for _, p := range c.processes.of(configdef.Controllerd).declared() {
			if !slices.Contains(p.PointKeys, id) {
				all = append(all, report.Disagreement{
					Kind: report.MissingKey, Key: PointKeyFile, Process: p.String(), Value: p.Compared[PointKeyFile],
					Other: "each recovery point before " + replaced.Format(time.RFC3339), OtherValue: id,
				})
			}
		}
	}
	return all
}
