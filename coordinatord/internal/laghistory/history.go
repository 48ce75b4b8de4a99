// Package laghistory keeps the recent lag of groups.
//
// It owns the samples and their bounds. It is pure, and must never keep a part of a group's lag, which would look like progress.
//
// The history is in the coordinators' memory. Gateways come and go, and each would have to measure every group. An internal topic would add
// constant writes for figures that only a plot needs. A coordinator keeps the samples of a group that has moved away, and the gateway joins
// the samples of all coordinators.
package laghistory

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// Samples is the length of the history, in intervals.
const Samples = 360

// History is not safe for concurrent use.
type History struct {
	interval  time.Duration
	maxSeries int
	// groups has the samples of each group and topic, the oldest first.
	groups map[string]map[string][]report.LagSample
}

// New returns a history for at most maxSeries pairs of group and topic.
func New(interval time.Duration, maxSeries int) *History {
	return &History{interval: interval, maxSeries: maxSeries, groups: map[string]map[string][]report.LagSample{}}
}

// The claims of a group to a place in a full history, the strongest first. An absent group was deleted, has moved to another
// coordinator, or could not be measured.
const (
	keptWithMembers = iota
	newWithMembers
	keptIdle
	newIdle
	absent
)

// Record adds a measurement. Its time is rounded down to the interval, so that the samples of all coordinators line up.
func (h *History) Record(now time.Time, measured []report.GroupLag) {
	at := now.Truncate(h.interval).UnixMilli()
	h.expire(at)
	claims := map[string]int{}
	for _, g := range measured {
		switch kept := h.groups[g.Group] != nil; {
		case kept && g.Members > 0:
			claims[g.Group] = keptWithMembers
		case g.Members > 0:
			claims[g.Group] = newWithMembers
		case kept:
			claims[g.Group] = keptIdle
		default:
			claims[g.Group] = newIdle
		}
		h.add(at, g)
	}
	claim := func(group string) int {
		if c, ok := claims[group]; ok {
			return c
		}
		return absent
	}
	// If there are too many series, whole groups are dropped, those with the weakest claims first.
	room := h.maxSeries
	for _, group := range slices.SortedFunc(maps.Keys(h.groups), func(a, b string) int { return cmp.Or(claim(a)-claim(b), cmp.Compare(a, b)) }) {
		if n := len(h.groups[group]); n <= room {
			room -= n
		} else {
			delete(h.groups, group)
		}
	}
}

// expire also drops the samples from at on, which a clock that was set back leaves behind.
func (h *History) expire(at int64) {
	oldest := at - (Samples-1)*h.interval.Milliseconds()
	for group, topics := range h.groups {
		for topic, samples := range topics {
			topics[topic] = slices.DeleteFunc(samples, func(s report.LagSample) bool { return s.TimeMs < oldest || s.TimeMs >= at })
			if len(topics[topic]) == 0 {
				delete(topics, topic)
			}
		}
		if len(topics) == 0 {
			delete(h.groups, group)
		}
	}
}

func (h *History) add(at int64, g report.GroupLag) {
	if len(g.Topics) == 0 || slices.ContainsFunc(g.Topics, func(t report.TopicLag) bool { return t.Unknown > 0 }) {
		return
	}
	if h.groups[g.Group] == nil {
		h.groups[g.Group] = map[string][]report.LagSample{}
	}
	for _, t := range g.Topics {
		h.groups[g.Group][t.Topic] = append(h.groups[g.Group][t.Topic], report.LagSample{TimeMs: at, Records: t.Records, Seconds: t.Seconds})
	}
}

// Of returns copies of a group's series, sorted by topic.
func (h *History) Of(group string) (series []report.LagSeries) {
	for _, topic := range slices.Sorted(maps.Keys(h.groups[group])) {
		series = append(series, report.LagSeries{Group: group, Topic: topic, IntervalMs: h.interval.Milliseconds(), Samples: slices.Clone(h.groups[group][topic])})
	}
	return series
}
