package plan

import (
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

// This file decides which of two clusters that mirror each other is the primary. During a trial failover each has running mirrors
// of the other, and after an earlier drill each has ended ones too. Only the order in which they began and ended tells them apart.

// untilSwap ends the reason of each difference that a primary keeps.
const untilSwap = " once the source has ended all mirrors of this cluster, and a topic is reversed"

// Roles is how a link stands to its source's mirrors of this cluster.
type Roles struct {
	// Primary is set if the source is still this cluster's standby. Its ACLs, quotas and group configs then change nothing here.
	Primary bool
	// Reversed has the link's running mirrors of topics that the source has taken over from this cluster.
	Reversed map[string]bool
}

// RolesOf decides the roles from a link's own mirrors, its selection of topics, and theirs: the source's topics that are or were mirrors of this
// cluster.
//
// The link leads back to a standby if the source has ended a mirror of this cluster, or mirrors a topic from here that the link selects. This
// cluster is then the primary, with two exceptions:
//   - The roles are swapped. The link mirrors a topic that the source has taken over, and the source's link has ended all its mirrors.
//   - This cluster was the standby first: the link has mirrored without a break since before the source's mirrors began.
func RolesOf(own Mirrors, selects func(topic string) bool, theirs []report.Mirror) Roles {
	roles := Roles{Reversed: map[string]bool{}}
	swapped := false
	for _, t := range theirs {
		if !t.IsReadOnly() && own[t.Name].IsMirror() {
			roles.Reversed[t.Name] = true
			swapped = swapped || endedWithItsLink(t, theirs)
		}
	}
	// Two links that have never failed over, and select different topics, are not each other's way back.
	leadsBack := slices.ContainsFunc(theirs, func(t report.Mirror) bool { return !t.IsReadOnly() || selects(t.Name) })
	roles.Primary = leadsBack && !swapped && !own.cameFirst(theirs)
	return roles
}

// endedWithItsLink takes a mirror that has ended, and reports whether all mirrors that its link had at that time have ended too. A mirror that
// began later does not count: it is of a topic that only the old primary had. Nor does the copy of a deleted topic, which cannot be promoted.
func endedWithItsLink(ended report.Mirror, all []report.Mirror) bool {
	return !slices.ContainsFunc(all, func(t report.Mirror) bool {
		isOfDeleted := slices.ContainsFunc(t.Copies, report.Copy.SourceIsDeleted)
		return t.Link == ended.Link && t.IsReadOnly() && !isOfDeleted && t.BeganMs <= ended.SinceMs
	})
}

// cameFirst reports whether a link has mirrored without a break since before the source's mirrors began.
func (all Mirrors) cameFirst(theirs []report.Mirror) bool {
	var first *Mirror
	for _, m := range all.Running() {
		if first == nil || m.BeganMs < first.BeganMs {
			first = &m
		}
	}
	if live := all.Running().Where(func(m Mirror) bool { return !m.SourceIsDeleted() }); len(live) == 0 {
		return false
	}
	endedBefore := all.Where(func(m Mirror) bool { return !m.IsMirror() && m.SinceMs < first.BeganMs })
	return len(endedBefore) == 0 && !slices.ContainsFunc(theirs, func(t report.Mirror) bool { return t.BeganMs <= first.BeganMs })
}
