package manifest

import "slices"

// orderDefaults keeps a plan from destroying on its way what it keeps in the end. A default that takes records from the topics as they
// are now is changed after their own settings, and any other default that decides about records before them.
func orderDefaults(changes []Change, loses func(Change) bool) []Change {
	if !slices.ContainsFunc(changes, func(c Change) bool { return c.Kind == Topic && c.Status == Planned && c.Action != Create }) {
		return changes
	}
	var early, late, others []Change
	for _, c := range changes {
		if c.Kind != Cluster && c.Kind != Node || c.Status != Planned {
			others = append(others, c)
			continue
		}
		stays := c
		moves := c
		stays.Settings = nil
		moves.Settings = nil
		for _, s := range c.Settings {
			one := c
			one.Settings = []Setting{s}
			if a := alterations([]Change{one}, everySetting); len(a) > 0 && a[0].Concerns("") && loses(one) == (c.Action == Update) {
				moves.Settings = append(moves.Settings, s)
			} else {
				stays.Settings = append(stays.Settings, s)
			}
		}
		if len(stays.Settings) > 0 {
			others = append(others, stays)
		}
		if len(moves.Settings) > 0 && c.Action == Update {
			late = append(late, moves)
		} else if len(moves.Settings) > 0 {
			early = append(early, moves)
		}
	}
	first := slices.IndexFunc(others, func(c Change) bool { return c.Kind != Tenant && c.Kind != Cluster && c.Kind != Node })
	end := first
	for end < len(others) && others[end].Kind == Topic && !others[end].Action.Removes() {
		end++
	}
	return slices.Concat(others[:first], early, others[first:end], late, others[end:])
}
