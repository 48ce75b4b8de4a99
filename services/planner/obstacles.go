package planner

import "chancery.example/chancery.git/services/extensions/balance"

// obstacles collects obstacles, and joins those that have the same goal and text.
type obstacles struct {
	all   []obstacle
	index map[string]int
	// prefix names the pool, if there are several.
	prefix string
}

type obstacle struct {
	balance.Obstacle
	parts []*part
}

const maxExamples = 3

// add notes an obstacle. p is nil if it is not about a partition.
func (o *obstacles) add(goal balance.Goal, lack balance.Lack, p *part, text string) {
	key := string(goal) + text
	i, known := o.index[key]
	if !known {
		if o.index == nil {
			o.index = map[string]int{}
		}
		i = len(o.all)
		o.index[key] = i
		o.all = append(o.all, obstacle{Obstacle: balance.Obstacle{Goal: goal, Lack: lack, Text: o.prefix + text}})
	}
	entry := &o.all[i]
	if p == nil || (len(entry.parts) > 0 && entry.parts[len(entry.parts)-1] == p) {
		return
	}
	entry.parts = append(entry.parts, p)
	entry.Partitions++
	if entry.Partitions <= maxExamples {
		entry.Examples = append(entry.Examples, p.String())
	}
}

// list returns the obstacles by the priority of their goals.
func (o *obstacles) list() []balance.Obstacle {
	all := []balance.Obstacle{}
	for _, goal := range balance.Goals() {
		for _, entry := range o.all {
			if entry.Goal == goal {
				all = append(all, entry.Obstacle)
			}
		}
	}
	return all
}
