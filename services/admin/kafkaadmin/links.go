package kafkaadmin

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// Links returns the links to other clusters, and a sentence for each mirroring instance that did not answer.
func (a *Admin) Links(ctx context.Context) (links []report.MirrorLink, missing []string, err error) {
	result, err := report.Links.Get(ctx, a.client, report.LinkQuery{})
	return result.Rows, result.Missing, err
}

// Link returns one link.
func (a *Admin) Link(ctx context.Context, name string) (link report.MirrorLink, missing []string, err error) {
	links, missing, err := a.Links(ctx)
	link, found := lists.Find(links, func(l report.MirrorLink) bool { return l.Name == name })
	if err == nil && !found {
		err = &Error{kerr.ResourceNotFound, fmt.Sprintf("there is no link %q", name)}
	}
	return link, missing, err
}

// CheckLink has a mirroring instance go through a round of a link that changes nothing.
func (a *Admin) CheckLink(ctx context.Context, link mirror.Link) (round report.Round, err error) {
	gateway, err := a.oneGateway(ctx)
	if err != nil {
		return round, err
	}
	q := report.ProposedLinkQuery{ProposedLink: &link}
	rounds, err := whole(report.LinkCheck.Get(ctx, gateway, q))
	for err == nil && len(rounds) > 0 && rounds[0].Unfinished {
		rounds, err = whole(report.LinkCheck.Get(ctx, gateway, q))
		if ctx.Err() != nil {
			return round, fmt.Errorf("the source is slow or silent, and its check needs a longer --timeout: %w", ctx.Err())
		}
	}
	if len(rounds) > 0 {
		round = rounds[0]
	}
	return round, err
}

// LinkRounds returns what a link, or each for "", has last found at its source, and makes it look again soon.
func (a *Admin) LinkRounds(ctx context.Context, link string) ([]report.Round, error) {
	result, err := report.LinkRounds.Get(ctx, a.client, report.MirrorsQuery{Link: link})
	return result.Rows, err
}

// CheckNothingLeftBehind refuses to delete a link that knows of records which its source has taken after a promotion. Nothing else
// would report them.
func CheckNothingLeftBehind(link report.MirrorLink) error {
	leftBehind := func(e report.Ending) int64 { return max(e.LeftBehind, e.SourceGrewBy) }
	grown := lists.Filter(link.Endings, func(e report.Ending) bool { return leftBehind(e) > 0 })
	if len(grown) == 0 {
		return nil
	}
	return fmt.Errorf("the source has taken %s since the promotion that this cluster lacks, in %s such as %q: stop its writers, "+
		"bring the records here with 'chancery topics copy TOPIC:PARTITION --from OFFSET', where OFFSET is the mirror's end in "+
		"'chancery mirrors describe', and then use 'chancery links delete --force'",
		phrase.Count(lists.Sum(grown, leftBehind), "offset"), phrase.Count(len(grown), "topic"), grown[0].Topic)
}

// ChangeLink creates, alters or deletes a link.
func (a *Admin) ChangeLink(ctx context.Context, action mirror.Action, link mirror.Link, validateOnly bool) error {
	change := mirror.Change{Action: action, Link: &link, LinkName: link.Name}
	_, err := changeAndReport(ctx, a, mirror.Request(validateOnly, change), report.Links, report.LinkQuery{Query: report.Query{Limit: 1}})
	return err
}

// whole turns the missing parts of a report into an error.
func whole[T any](result report.Result[T], err error) ([]T, error) {
	return result.Rows, errors.Join(err, errors.Join(lists.Map(result.Missing, errors.New)...))
}
