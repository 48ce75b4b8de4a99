package session

import (
	"context"
	"errors"
	"strings"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/extensions/report"
)

// ReportRows returns a report's rows, and warns of the parts of the cluster that they leave out.
func ReportRows[Q report.Querier, T any](ctx context.Context, s *Session, kind report.Kind[Q, T], q Q) ([]T, error) {
	if limit := q.Common().Limit; limit < 0 {
		return nil, Usagef("--limit %d: expected 0 for all, or more", limit)
	}
	if selection, ok := any(q).(report.TopicsQuery); ok && len(selection.Topics) > 0 { // A mistyped name would look idle.
		if _, err := s.Admin.Topics(ctx, selection.Topics...); err != nil {
			return nil, err
		}
	}
	result, err := kind.Get(ctx, s.Client, q)
	s.WarnMissing(result.Missing)
	if result.Omitted > 0 {
		s.Say("The first %d of %d %s; --limit 0 shows all.", len(result.Rows), len(result.Rows)+result.Omitted, strings.ReplaceAll(string(kind), "-", " "))
	}
	return result.Rows, err
}

// LastMinute is the help of a command that shows recent traffic.
const LastMinute = "Figures cover the last minute. Apache Kafka does not provide them."

// GatewayNames returns the names for a table that people read. Other formats keep the ids.
func (s *Session) GatewayNames(ctx context.Context) report.Names {
	if !s.ForPeople() || s.Port.Used() {
		return nil
	}
	return report.GetNames(ctx, s.Client)
}

// SaySaturations explains why clients may be slow although no quota holds them back.
func (s *Session) SaySaturations(ctx context.Context) {
	if s.Port.Used() {
		return
	}
	result, err := report.Saturations.Get(ctx, s.Client, report.Query{})
	if !errors.Is(err, report.ErrUnsupported) {
		s.Warn(err)
	}
	for _, saturation := range result.Rows {
		s.Say("%s", diagnose.DescribeSaturation(saturation))
	}
}

// NoteBlockers names the open transactions of some topics, after a table whose figures they explain.
func (s *Session) NoteBlockers(ctx context.Context, topics []string) {
	if !s.ForPeople() {
		return
	}
	blockers, _ := s.Admin.Blockers(ctx, topics...) // The table has said which leaders do not answer.
	for _, b := range blockers.Rows {
		s.Note("%s", b.Show(s.ShownTenants))
	}
	if len(blockers.Rows) > 0 {
		s.Note("To see more: %s", s.Suggest("chancery transactions list --open -o wide"))
	}
}
