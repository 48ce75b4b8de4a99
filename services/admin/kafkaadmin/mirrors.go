package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file reads and changes the state of mirrors. A mirror is a read-only copy of a topic of another cluster, its source, which a
// link leads to. The report has one Copy for each of its partitions. A mirror becomes an ordinary topic by a promotion, which first
// fences the source's topic against writes and copies the rest, or by a failover, which gives up what was not copied.

// Mirror is a topic that is or was a mirror, or is fenced, with the totals of its partitions. The figures of lag are nil unless
// they are known for every partition of a topic that is still a mirror.
type Mirror struct {
	report.Mirror
	LagRecords     *int64   `json:"lag_records"`
	LagSeconds     *float64 `json:"lag_seconds"`
	CatchUpSeconds *float64 `json:"catch_up_seconds"`
	BytesPerSec    *float64 `json:"bytes_per_sec"`
	Stopped        int      `json:"stopped_partitions"`
}

// SummarizeMirror adds up a topic's partitions.
func SummarizeMirror(row report.Mirror) Mirror {
	m := Mirror{Mirror: row, BytesPerSec: new(float64)}
	if !row.IsMirror() {
		return m
	}
	m.LagRecords = new(int64)
	m.LagSeconds = new(float64)
	m.CatchUpSeconds = new(float64)
	longest := func(seconds *float64, ms int64) *float64 {
		if seconds == nil || ms < 0 {
			return nil
		}
		return new(max(*seconds, float64(ms)/1000))
	}
	for _, c := range row.Copies {
		m.LagRecords = sum(m.LagRecords, known(c.CurrentLag()))
		m.LagSeconds = longest(m.LagSeconds, c.LagMs)
		if c.Outdated || c.Stop != nil {
			m.CatchUpSeconds = nil
		} else if c.LagRecords() != 0 {
			m.CatchUpSeconds = longest(m.CatchUpSeconds, c.CatchUpMs)
		}
		if m.BytesPerSec == nil || c.BytesPerSec < 0 {
			m.BytesPerSec = nil
		} else {
			*m.BytesPerSec += c.BytesPerSec
		}
		if c.Stop != nil {
			m.Stopped++
		}
	}
	return m
}

// CaughtUp reports whether the mirror is at most report.CaughtUpLag behind its source.
func (m *Mirror) CaughtUp() bool {
	// A partition that is Unproven has yet to have its keys compared after compaction, and one with a CutOffset has yet to be
	// truncated.
	incomplete := slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Unproven || c.CutOffset != nil })
	return m.Stopped == 0 && !incomplete && m.LagSeconds != nil && *m.LagSeconds <= report.CaughtUpLag.Seconds()
}

// CheckComplete fails for a mirror that lacks its source's oldest records. No waiting brings those.
func (m *Mirror) CheckComplete() error {
	if c, found := lists.Find(m.Copies, func(c report.Copy) bool { return c.Missing > 0 }); found && m.IsMirror() {
		return fmt.Errorf("%s:%d lacks %d of the source's oldest offsets, which 'chancery mirrors resync --recreate' copies",
			m.Name, c.Number, c.Missing)
	}
	return nil
}

// Expired counts, for each archive, the source's offsets that it has deleted by its own retention, as far as that is known. An archive
// is a mirror with a retention of its own, whose start does not follow the source's.
func (a *Admin) Expired(ctx context.Context, mirrors []Mirror) (map[string]int64, error) {
	configs := a.describeLayers(ctx, lists.Map(mirrors, func(m Mirror) string { return m.Name }))
	archives := lists.Pick(mirrors, func(m Mirror) (Selection, bool) {
		return Selection{Topic: m.Name}, m.IsMirror() && !m.FollowsStart(configs[m.Name].ownRetention())
	})
	if len(archives) == 0 {
		return map[string]int64{}, nil
	}
	partitions, err := a.Partitions(ctx, archives...)
	if err != nil {
		return nil, err
	}
	starts, err := a.listOffsets(ctx, partitions, earliestTimestamp, ReadUncommitted)
	expired := map[string]int64{}
	for _, m := range mirrors {
		for _, c := range m.Copies {
			if c.SourceStart != nil {
				expired[m.Name] += max(starts[TopicPartition{m.Name, c.Number}]-max(*c.SourceStart, c.StartOffset), 0)
			}
		}
	}
	return expired, err
}

// Status is the topic's state, or what is wrong with it.
func (m *Mirror) Status() string {
	switch {
	case m.Stopped > 0:
		return "stopped"
	case m.Trial:
		return "trial"
	case m.State == mirror.Mirroring && slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Error != "" }):
		return "retrying"
	case m.State == mirror.Mirroring && m.LagRecords == nil:
		return "unknown"
	case m.State == mirror.Mirroring && !m.CaughtUp():
		return "catching-up"
	case m.State == mirror.Mirroring && m.CheckComplete() != nil:
		return "incomplete"
	}
	return string(m.State)
}

// Mirrors returns the topics of a link, or of all for "", and a sentence for each mirroring instance that did not answer.
func (a *Admin) Mirrors(ctx context.Context, link string, topics ...string) (mirrors []Mirror, gaps report.Gaps, err error) {
	return a.MirrorsOf(ctx, report.MirrorsQuery{Link: link, Topics: topics})
}

// MirrorsOf is Mirrors for any query.
func (a *Admin) MirrorsOf(ctx context.Context, q report.MirrorsQuery) (mirrors []Mirror, gaps report.Gaps, err error) {
	result, err := report.Mirrors.Get(ctx, a.client, q)
	mirrors = lists.Map(result.Rows, SummarizeMirror)
	slices.SortFunc(mirrors, func(a, b Mirror) int { return cmp.Compare(a.Name, b.Name) })
	return mirrors, result.Gaps, err
}

// partitionsAtOnce keeps the changes of whole tenants in one request below the controller's limit.
const partitionsAtOnce = 20_000

// ChangeMirrors asks for changes of topics and tenants, and returns those whose change was accepted. The error is about the others.
// A tenant is named by the pattern for its topics.
func (a *Admin) ChangeMirrors(ctx context.Context, validateOnly bool, changes ...mirror.Change) (accepted []string, _ error) {
	refusals, err := a.MirrorRefusals(ctx, validateOnly, changes)
	for i, refusal := range refusals {
		if refusal == nil {
			pattern := changes[i].Tenant.Add("*")
			accepted = append(accepted, cmp.Or(changes[i].Topic, pattern))
		}
	}
	return accepted, errors.Join(append(refusals, err)...)
}

// MirrorRefusals is ChangeMirrors with the refusal of each change, or nil. After an error it has only those of the first changes, and the
// outcome of the others is unknown.
func (a *Admin) MirrorRefusals(ctx context.Context, validateOnly bool, changes []mirror.Change) (refusals []error, _ error) {
	size := 0
	for i, c := range changes {
		size += len(c.Dropped)
		for _, part := range c.Topics {
			size += 1 + len(part.Partitions)
		}
		if size >= partitionsAtOnce || i == len(changes)-1 {
			more, err := a.changeMirrors(ctx, validateOnly, changes[len(refusals):i+1])
			if err != nil {
				return refusals, err
			}
			refusals = append(refusals, more...)
			size = 0
		}
	}
	return refusals, nil
}

func (a *Admin) changeMirrors(ctx context.Context, validateOnly bool, changes []mirror.Change) ([]error, error) {
	req := mirror.Request(validateOnly, changes...)
	gateway, err := a.oneGateway(ctx) // The client would split the request, and lose its order.
	if err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, gateway)
	if err != nil {
		return nil, err
	}
	refusals, err := mirror.Refusals(req, resp)
	for i, refusal := range refusals {
		if changes[i].Tenant == "" { // A tenant's refusal has its name.
			refusals[i] = about("topic", changes[i].Topic, refusal)
		}
	}
	return refusals, err
}

// Change returns a change of this very topic, and not of another that takes its name.
func (m *Mirror) Change(action mirror.Action) mirror.Change {
	return mirror.Change{Action: action, Topic: m.Name, TopicID: m.TopicID}
}

// Resumption returns the change that lets a paused mirror go on, or takes back a promotion or a fence.
func (m *Mirror) Resumption() mirror.Change {
	if m.State == mirror.Fenced {
		return m.Change(mirror.Unfence)
	}
	return m.Change(mirror.Resume)
}

// Failover returns the change for a failover. It keeps what is known of the source's ends, which only the instances' memory has.
func (m *Mirror) Failover() mirror.Change {
	change := m.Change(mirror.FailOver)
	for _, c := range m.Copies {
		if c.SourceEnd >= 0 {
			change.Partitions = append(change.Partitions, mirror.PartitionChange{Number: c.Number, Partition: mirror.Partition{SourceEndOffset: &c.SourceEnd}})
		}
	}
	return change
}

// Ended reports whether the topic is an ordinary one again.
func (m *Mirror) Ended() bool {
	return m.State == mirror.Promoted || m.State == mirror.FailedOver && !m.Trial
}

// FailoverLoss is what a failover leaves behind in one partition.
type FailoverLoss struct {
	TopicPartition
	// EndOffset is where the mirror ends.
	EndOffset *int64 `json:"end_offset"`
	// NotCopied counts the offsets up to the source's last known end. The source may have taken more before it failed.
	NotCopied *int64 `json:"not_copied"`
	// Aborted lists the first of the transactions that were open.
	Aborted      []mirror.Transaction `json:"aborted"`
	AbortedCount int                  `json:"aborted_count"`
}

// Losses returns what a failover has left behind in each partition, or would now.
func (m *Mirror) Losses() []FailoverLoss {
	losses := make([]FailoverLoss, len(m.Copies))
	for i, c := range m.Copies {
		l := FailoverLoss{TopicPartition: TopicPartition{m.Name, c.Number}, EndOffset: known(c.EndOffset), NotCopied: known(c.LagRecords())}
		if c.End != nil {
			l.EndOffset = &c.End.Offset
			l.NotCopied = nil
			l.Aborted = c.End.Aborted
			l.AbortedCount = c.End.AbortedCount
			if m.State == mirror.Promoted {
				l.NotCopied = new(int64)
			} else if c.SourceEndOffset != nil {
				l.NotCopied = new(max(*c.SourceEndOffset-c.End.Offset, 0))
			}
		}
		losses[i] = l
	}
	return losses
}
