package copier

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/mirroring/internal/compare"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// inspect calls look in the goroutine of each link, one after the other, and returns what it has found. It fails if the context
// ends first.
func inspect[T any](ctx context.Context, c *Copier, look func(l *link) []T) (found []T, err error) {
	for _, l := range c.running() {
		answer := make(chan []T, 1)
		l.post(func() { answer <- look(l) })
		select {
		case rows := <-answer:
			found = append(found, rows...)
		case <-l.ctx.Done():
		case <-ctx.Done():
			return found, ctx.Err()
		}
	}
	return found, nil
}

// Provide adds the reports about mirrors.
func (c *Copier) Provide(sources *reportrpc.Sources) {
	reportrpc.Provide(sources, report.Mirrors, c.mirrors)
	compare.Provide(sources, c.cluster, c.codecs, &c.sessions)
}

// mirrors has the names of the topics, and the copies of this instance's partitions.
func (c *Copier) mirrors(ctx context.Context, q report.MirrorsQuery) (result report.Result[report.Mirror]) {
	selects := q.Selects(q.Topics)
	rows, err := inspect(ctx, c, func(l *link) (rows []report.Mirror) {
		for _, t := range l.topics {
			if selects(t.here.Name) && (q.Link == "" || q.Link == l.settings.Name) {
				if copies := l.copies(t); len(copies) > 0 {
					rows = append(rows, report.Mirror{Name: t.here.Name, TopicID: t.here.ID.String(), Copies: copies})
				}
			}
		}
		return rows
	})
	if err != nil {
		result.AddUnanswered(metadata.Member{Kind: metadata.Mirroring, ID: c.cluster.ID}.String(), report.TimedOut)
	}
	slices.SortFunc(rows, func(a, b report.Mirror) int { return strings.Compare(a.Name, b.Name) })
	result.Rows = rows
	return result
}

func (l *link) copies(t *topic) (copies []report.Copy) {
	for _, p := range t.partitions {
		if p == nil {
			continue
		}
		p.confirmSourceEnd()
		row := report.Copy{
			Number: p.number, Partition: p.state, Instance: l.cluster.ID, EndOffset: p.end, SourceEnd: p.sourceEnd, LagMs: p.lagMs(l.now),
			CatchUpMs: p.catchUpMs(l.now), BytesPerSec: p.bytesRate.perSecond(l.now), Restamped: p.restamped, Converted: p.converted,
		}
		if !p.contactAt.IsZero() {
			row.ContactMs = p.contactAt.UnixMilli()
		}
		row.Skipped = p.skipped
		if p.skipped > 0 {
			row.SkippedMs = p.skippedAt.UnixMilli()
		}
		if p.sourceStart >= 0 {
			row.SourceStart = new(p.sourceStart)
		}
		if t.followsStart && p.sourceStart >= 0 {
			row.Missing = max(p.start-max(p.sourceStart, p.state.StartOffset), 0)
		}
		if !p.suspectAt.IsZero() && row.LagMs >= 0 {
			row.LagMs = max(row.LagMs, l.now.Sub(p.suspectAt).Milliseconds())
		}
		if err := l.obstacle(p); err != nil {
			row.Error = err.Error()
		}
		// One that is behind may only be waiting for its turn, or for the link's rate.
		expectsAnswer := p.copies && (row.Error != "" || p.end >= p.sourceEnd)
		row.Outdated = expectsAnswer && p.sourceEnd >= 0 && l.now.Sub(p.contactAt) >= 4*idleWait
		copies = append(copies, row)
	}
	return copies
}

// obstacle returns what keeps a partition from being copied, other than its state.
func (l *link) obstacle(p *partition) error {
	switch {
	case !p.copies && p.state.CutOffset == nil:
		return nil
	case p.leader == nil:
		return local.ErrNoLeader
	case p.state.Recopy && p.described:
		return errors.New("the log is cut, and is copied again once all its replicas are in sync and the groups' offsets are checked")
	case p.state.CutOffset != nil && p.described:
		return errors.New("the log is cut, and the offsets of this cluster's groups are not checked against that yet")
	case p.topic.storageLimitErr != nil:
		return p.topic.storageLimitErr
	case p.broker == nil && l.routing.err != nil:
		return l.routing.err
	}
	return p.err
}
