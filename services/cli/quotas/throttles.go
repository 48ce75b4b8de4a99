package quotas

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// This file has 'quotas status', which shows whom quotas throttle now, and 'quotas dry-run', which shows whom a proposed quota would
// have throttled. For that, each gateway keeps a history of its clients' rates in the last hour. Both commands ask through Kafka's
// protocol, or with --admin the gateways' admin ports.

func clientFlags(f *pflag.FlagSet, user, clientID **string) {
	f.Func("user", "a user's `NAME`", func(s string) error { *user = &s; return nil })
	f.Func("client-id", "a client `ID`", func(s string) error { *clientID = &s; return nil })
}

// quotaRate keeps the digits of small rates, such as 0.001 partitions a second.
func quotaRate(v float64) string {
	if v >= 1000 {
		return strconv.FormatFloat(math.Round(v), 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}

func throttles(ctx context.Context, s *session.Session, user, clientID *string) ([]report.Throttle, error) {
	if !s.Port.Used() {
		return session.ReportRows(ctx, s, report.Throttles, report.ThrottlesQuery{User: *cmp.Or(user, new("")), ClientID: *cmp.Or(clientID, new(""))})
	}
	q := url.Values{}
	for key, value := range map[string]*string{"user": user, "client-id": clientID} {
		if value != nil {
			q.Set(key, *value)
		}
	}
	answers, err := session.AskEach[[]report.AdminThrottle](ctx, &s.Port, report.ThrottlesPath, q)
	rows := output.Map(slices.Concat(answers...), func(t report.AdminThrottle) report.Throttle { return report.Throttle(t) })
	clientquota.MergeThrottles(rows)
	return rows, err
}

func quotasStatus(f *pflag.FlagSet) session.Command {
	var user, clientID *string
	clientFlags(f, &user, &clientID)
	return session.Command{
		Use: "status", Short: "Show which quotas apply to clients, their rates, and how long they are throttled",
		Long: "Without DescribeConfigs on the cluster, you see the quotas that apply to you.\n" +
			"Saturated resources and their heaviest tenants are named on standard error.",
		Examples: []string{"quotas status", "quotas status --user alice --client-id importer"}, AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := throttles(ctx, s, user, clientID)
			if err == nil {
				defer s.SaySaturations(ctx)
			}
			if s.Port.JSON && (err == nil || len(rows) > 0) {
				return errors.Join(err, s.Print(output.Map(rows, func(t report.Throttle) report.AdminThrottle { return report.AdminThrottle(t) })))
			}
			if s.Format == output.FormatName {
				return session.List(s, "", rows, err, "CLIENTS", func(t report.Throttle) output.Row { return output.Row{tenantname.Message(t.Clients)} })
			}
			const header = "GATEWAY CLIENTS QUOTA SET-ON LIMIT RATE CLUSTER-RATE CONNECTIONS LAST-THROTTLE TOTAL-WAIT TOTAL-LIMIT | SCOPE"
			names := s.GatewayNames(ctx)
			cells := func(t report.Throttle) output.Row { return throttleCells(t, names) }
			return session.List(s, "quota applies to a matching client that is connected or was throttled in the last hour", rows, err, header, cells)
		},
	}
}

func throttleCells(t report.Throttle, names report.Names) output.Row {
	clusterRate := ""
	last := "never"
	if t.Scope == "cluster" {
		clusterRate = quotaValue(t.Quota, t.ClusterRate)
	}
	if !t.LastThrottled.IsZero() {
		last = output.Cell(t.ThrottleMs) + " ms, " + output.Since(&t.LastThrottled) + " ago"
	}
	totalLimit := ""
	if t.TotalLimit > 0 {
		totalLimit = quotaValue(t.Quota, t.TotalLimit)
	}
	return output.Row{
		names.Of(t.Gateway), tenantname.Message(t.Clients), t.Quota, tenantname.Message(t.Entity),
		quotaValue(t.Quota, t.Limit), quotaValue(t.Quota, t.Rate), clusterRate, t.Connections,
		last, output.Cell(t.ThrottledSeconds) + "s", totalLimit, t.Scope,
	}
}

// histories returns each gateway's history of the clients that a proposed quota would cover. It fails unless every gateway answers,
// because the quota would otherwise look more harmless than it is.
func histories(ctx context.Context, s *session.Session, proposal *report.Proposal) ([]report.History, error) {
	stored, err := clientquota.Propose(proposal, "")
	if err != nil {
		return nil, session.Usagef("%s", errcode.Text(err))
	}
	if !s.Port.Used() {
		result, err := report.QuotaHistory.Get(ctx, s.Client, report.QuotaHistoryQuery{Proposal: proposal})
		return result.Rows, errors.Join(append(output.Map(result.Missing, errors.New), err)...)
	}
	encoded, _ := json.Marshal(stored) // Its value is finite.
	answers, err := session.AskEach[report.AdminHistory](ctx, &s.Port, report.HistoryPath, url.Values{"proposal": {string(encoded)}})
	return output.Map(answers, func(h report.AdminHistory) report.History { return report.History(h) }), err
}

// completeProposal gives a proposal the entity that 'quotas set' would store.
func completeProposal(q *report.Proposal) error {
	entity := tenantname.Entity{}
	if q.User != nil || q.DefaultUser {
		entity[tenantname.UserPart] = q.User
	}
	if q.ClientID != nil || q.DefaultClientID {
		entity[tenantname.ClientIDPart] = q.ClientID
	}
	entity, err := tenantname.CompleteEntity(entity)
	q.User = entity[tenantname.UserPart]
	q.ClientID = entity[tenantname.ClientIDPart]
	return err
}

func quotasDryRun(f *pflag.FlagSet) session.Command {
	var q report.Proposal
	clientFlags(f, &q.User, &q.ClientID)
	f.BoolVar(&q.DefaultUser, "default-user", false, "the default for each user")
	f.BoolVar(&q.DefaultClientID, "default-client-id", false, "the default for each client id")
	return session.Command{
		Use: "dry-run KEY=VALUE", Short: "Show who would have been throttled by a quota in the last hour",
		Long:     "KEY is producer_byte_rate, consumer_byte_rate or request_percentage.",
		Examples: []string{"quotas dry-run --default-client-id producer_byte_rate=10MiB"}, AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, args []string) (err error) {
			q.Quota, q.Value, err = parseQuota(args[0])
			if err != nil {
				return err
			}
			if err := completeProposal(&q); err != nil {
				return err
			}
			histories, err := histories(ctx, s, &q)
			if err != nil {
				return err
			}
			return printTrial(s, q.Quota, clientquota.Judge(histories, q.Value), s.GatewayNames(ctx))
		},
		Adjust: func(c *cobra.Command) {
			c.MarkFlagsMutuallyExclusive("user", "default-user")
			c.MarkFlagsMutuallyExclusive("client-id", "default-client-id")
			c.MarkFlagsOneRequired("user", "default-user", "client-id", "default-client-id")
		},
	}
}

func printTrial(s *session.Session, quota string, v clientquota.DryRunResult, names report.Names) error {
	if s.Port.JSON {
		// --json prints the fields under their Go names, as the admin port does.
		type untagged struct {
			Clients, Gateway                  string
			PeakRate, OverSeconds, LagSeconds float64
			LastOver                          time.Time
		}
		throttled := output.Map(v.Throttled, func(t clientquota.Throttled) untagged { return untagged(t) })
		return s.Print(map[string]any{"Since": v.Since, "Incomplete": v.Incomplete, "Covered": v.Covered, "Throttled": throttled})
	}
	s.Note("Groups of clients that this quota would have applied to since %s: %d", output.Cell(v.Since), v.Covered)
	if v.Incomplete {
		s.Say("Some clients are missing: a gateway had too many to record.")
	}
	if len(v.Throttled) == 0 {
		s.Note("None would have been throttled.")
	}
	return s.Print(v, output.TableOf(v.Throttled, "WOULD-THROTTLE GATEWAY PEAK-RATE TIME-OVER LARGEST-LAG LAST-OVER", func(t clientquota.Throttled) output.Row {
		if id, err := strconv.ParseInt(t.Gateway, 10, 32); err == nil {
			t.Gateway = names.Of(int32(id))
		}
		return output.Row{tenantname.Message(t.Clients), t.Gateway, quotaValue(quota, t.PeakRate), output.Cell(t.OverSeconds) + "s", output.Cell(t.LagSeconds) + "s", t.LastOver}
	}))
}
