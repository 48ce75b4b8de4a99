package kafkaadmin

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Links returns the links to other clusters, and a sentence for each mirroring instance that did not answer.
func (a *Admin) Links(ctx context.Context) (links []report.MirrorLink, missing []string, err error) {
	result, err := report.Links.Get(ctx, a.client, report.Query{})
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
	if err := a.checkCopiesTenants(ctx, &link); err != nil {
		return round, err
	}
	gateway, err := a.oneGateway(ctx)
	if err != nil {
		return round, err
	}
	q := report.Query{ProposedLink: &link}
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

// PrecheckPromotion refuses mirrors that their links are known to be unable to fence at the source. Nothing is known if a source
// does not answer, or to a user who may not check links.
func (a *Admin) PrecheckPromotion(ctx context.Context, mirrors []Mirror) error {
	open := lists.Filter(mirrors, func(m Mirror) bool { return m.RefusesClients() || m.State == mirror.Promoting })
	byLink := lists.Group(open, func(m Mirror) string { return m.Link })
	links, _, _ := a.Links(ctx)
	var refusals []error
	for _, link := range links {
		if len(byLink[link.Name]) == 0 {
			continue
		}
		round, _ := a.CheckLink(ctx, link.Link)
		lacks := lists.Index(round.Skipped, func(k report.Skipped) (string, string) { return k.Name, k.Reason })
		for _, m := range byLink[link.Name] {
			if reason := lacks[report.PromotionOf(tenant.PrefixOf(m.Name).Cut(m.Name))]; reason != "" {
				const text = "topic %q cannot be promoted, because %s: allow that, or use 'chancery mirrors failover'"
				refusals = append(refusals, fmt.Errorf(text, m.Name, reason))
			}
		}
	}
	return errors.Join(refusals...)
}

// LinkRounds returns what a link, or each for "", has last found at its source, and makes it look again soon.
func (a *Admin) LinkRounds(ctx context.Context, link string) ([]report.Round, error) {
	result, err := report.LinkRounds.Get(ctx, a.client, report.Query{Link: link})
	return result.Rows, err
}

// ChangeLink creates, alters or deletes a link.
func (a *Admin) ChangeLink(ctx context.Context, action mirror.Action, link mirror.Link, validateOnly bool) error {
	if err := a.checkCopiesTenants(ctx, &link); err != nil && action != mirror.DeleteLink {
		return err
	}
	change := mirror.Change{Action: action, Link: &link, LinkName: link.Name}
	_, err := changeAndReport(ctx, a, mirror.Request(validateOnly, change), report.Links, report.Query{Limit: 1})
	return err
}

// whole turns the missing parts of a report into an error.
func whole[T any](result report.Result[T], err error) ([]T, error) {
	return result.Rows, errors.Join(err, errors.Join(lists.Map(result.Missing, errors.New)...))
}
