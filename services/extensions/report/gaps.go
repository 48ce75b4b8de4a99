package report

import (
	"slices"
	"strings"
)

// Gaps says which parts of the cluster a report leaves out. Its rows come from the others.
type Gaps struct {
	// Missing has a sentence for each part, for people.
	Missing []string `json:"missing,omitempty"`
	// Unanswered repeats, for programs, those of the sentences that are about a process which was asked in vain.
	Unanswered []Unanswered `json:"unanswered,omitempty"`
}

// Unanswered is a process that has not given its part.
type Unanswered struct {
	// Who is the process, such as "node 3".
	Who string  `json:"who"`
	Why Silence `json:"why"`
}

// Silence is why a process has not given its part.
type Silence string

// The kinds of silence.
const (
	TimedOut    Silence = "timed-out"
	Unreachable Silence = "unreachable"
	// TooOld is a process whose release lacks the report.
	TooOld Silence = "too-old"
)

// IsFault reports whether something is wrong with the process, which is not so during an upgrade.
func (s Silence) IsFault() bool { return s == TimedOut || s == Unreachable }

// predicate is the end of the sentence in Missing.
func (s Silence) predicate() string {
	switch s {
	case TimedOut:
		return " did not answer in time"
	case TooOld:
		return " cannot provide this report until the cluster is upgraded"
	default:
		return " is unreachable"
	}
}

// String returns the sentence in Missing.
func (u Unanswered) String() string { return u.Who + u.Why.predicate() }

// Lacking returns a result that has nothing but one sentence.
func Lacking[T any](sentence string) Result[T] {
	return Result[T]{Gaps: Gaps{Missing: []string{sentence}}}
}

// AddUnanswered notes a process that has not given its part.
func (g *Gaps) AddUnanswered(who string, why Silence) {
	u := Unanswered{Who: who, Why: why}
	g.Missing = append(g.Missing, u.String())
	g.Unanswered = append(g.Unanswered, u)
}

// AddGaps notes the gaps of a part of the report.
func (g *Gaps) AddGaps(part Gaps) {
	g.Missing = append(g.Missing, part.Missing...)
	g.Unanswered = append(g.Unanswered, part.Unanswered...)
}

// SortGaps sorts the gaps, and drops those that several parts have noted.
func (g *Gaps) SortGaps() {
	slices.Sort(g.Missing)
	g.Missing = slices.Compact(g.Missing)
	slices.SortFunc(g.Unanswered, func(a, b Unanswered) int { return strings.Compare(a.String(), b.String()) })
	g.Unanswered = slices.Compact(g.Unanswered)
}

// Excuse removes the gaps of a process that would have had nothing to add.
func (g *Gaps) Excuse(who string) {
	for _, u := range g.Unanswered {
		if u.Who == who {
			g.Missing = slices.DeleteFunc(g.Missing, func(sentence string) bool { return sentence == u.String() })
		}
	}
	g.Unanswered = slices.DeleteFunc(g.Unanswered, func(u Unanswered) bool { return u.Who == who })
}

// IsSilent reports whether a process has failed to answer for a reason that is a fault.
func (g *Gaps) IsSilent(who string) bool {
	return slices.ContainsFunc(g.Unanswered, func(u Unanswered) bool { return u.Who == who && u.Why.IsFault() })
}

// readSentences fills Unanswered in the answer of release 1.1, which has only Missing. It goes when that is no longer the last release.
func (g *Gaps) readSentences() {
	if g.Unanswered != nil {
		return
	}
	for _, sentence := range g.Missing {
		for _, why := range []Silence{TimedOut, Unreachable, TooOld} {
			if who, ok := strings.CutSuffix(sentence, why.predicate()); ok {
				g.Unanswered = append(g.Unanswered, Unanswered{Who: who, Why: why})
			}
		}
	}
}
