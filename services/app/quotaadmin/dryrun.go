package quotaadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/clientquota"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Propose parses a quota given as key=value, for the user and client id of o or their defaults.
func Propose(o Options, defaultUser, defaultClient bool, setting string) (p clientquota.Proposal, err error) {
	part := func(name *string, isDefault bool) metadata.QuotaName {
		if name != nil {
			return clientquota.Named(*name)
		}
		return metadata.QuotaName{Set: isDefault, Default: isDefault}
	}
	key, value, _ := strings.Cut(setting, "=")
	p.Quota, p.Entity = key, metadata.QuotaEntity{User: part(o.User, defaultUser), ClientID: part(o.ClientID, defaultClient)}
	keys := []string{clientquota.ProducerByteRate, clientquota.ConsumerByteRate, clientquota.RequestPercentage}
	if p.Value, err = strconv.ParseFloat(value, 64); err != nil || !slices.Contains(keys, key) {
		return p, fmt.Errorf("%q is not KEY=NUMBER with one of %s", setting, strings.Join(keys, ", "))
	}
	if err := clientquota.Check(p.Entity, key, p.Value); err != nil {
		return p, errors.New(errcode.Text(err))
	}
	return p, nil
}

// verdict is the result of a dry run.
type verdict struct {
	// Since is the start of the shortest history.
	Since      time.Time
	Incomplete bool
	// Covered counts the groups of clients to which the quota would apply.
	Covered   int
	Throttled []throttled
}

type throttled struct {
	Clients string
	// Gateway is an id, or "all" under quota.scope=cluster.
	Gateway  string
	PeakRate float64
	// OverSeconds is the time above the quota; LagSeconds is the furthest that the clients would have fallen behind.
	OverSeconds, LagSeconds float64
	LastOver                time.Time
}

// DryRun prints who would have been throttled by a quota in the last hour.
func DryRun(ctx context.Context, out io.Writer, o Options, p clientquota.Proposal) error {
	encoded, err := json.Marshal(p)
	if err != nil {
		return err
	}
	histories, err := ask[clientquota.History](ctx, o, clientquota.UsagePath, url.Values{"proposal": {string(encoded)}})
	if err != nil {
		return err // A verdict without some gateways would look harmless.
	}
	v := judge(histories, p.Value)
	if o.JSON {
		return json.NewEncoder(out).Encode(v)
	}
	fmt.Fprintf(out, "Groups of clients under this quota since %s: %d\n", v.Since.Format(time.RFC3339), v.Covered)
	if v.Incomplete {
		fmt.Fprintln(out, "Some clients are missing: a gateway had too many to record.")
	}
	if len(v.Throttled) == 0 {
		fmt.Fprintln(out, "None would have been throttled.")
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "WOULD THROTTLE\tGATEWAY\tPEAK RATE\tTIME OVER\tLARGEST LAG\tLAST OVER")
	for _, t := range v.Throttled {
		fmt.Fprintf(w, "%s\t%s\t%s\t%.0fs\t%.1fs\t%s\n", t.Clients, t.Gateway, number(t.PeakRate), t.OverSeconds, t.LagSeconds, t.LastOver.Format(time.RFC3339))
	}
	return w.Flush()
}

func judge(histories []clientquota.History, quota float64) verdict {
	v := verdict{Throttled: []throttled{}}
	series, groups := map[throttled]map[int64]float64{}, map[string]bool{}
	for _, h := range histories {
		if v.Incomplete = v.Incomplete || h.Incomplete; h.Since.After(v.Since) {
			v.Since = h.Since
		}
		for clients, rates := range h.Rates {
			key := throttled{Clients: clients, Gateway: "all"}
			if !h.ClusterScope {
				key.Gateway = strconv.Itoa(int(h.Gateway))
			}
			if groups[clients] = true; series[key] == nil {
				series[key] = map[int64]float64{}
			}
			for start, rate := range rates {
				series[key][start] += rate
			}
		}
	}
	v.Covered = len(groups)
	for t, rates := range series {
		if t.replay(rates, quota); t.OverSeconds > 0 {
			v.Throttled = append(v.Throttled, t)
		}
	}
	slices.SortFunc(v.Throttled, func(a, b throttled) int {
		return cmp.Or(cmp.Compare(b.LagSeconds, a.LagSeconds), cmp.Compare(a.Clients, b.Clients), cmp.Compare(a.Gateway, b.Gateway))
	})
	return v
}

func (t *throttled) replay(rates map[int64]float64, quota float64) {
	slot := clientquota.SlotLength.Seconds()
	var doneAt float64
	for _, start := range slices.Sorted(maps.Keys(rates)) {
		doneAt = max(doneAt, float64(start)) + rates[start]/quota*slot
		t.PeakRate, t.LagSeconds = max(t.PeakRate, rates[start]), max(t.LagSeconds, doneAt-float64(start)-slot)
		if rates[start] > quota {
			t.OverSeconds, t.LastOver = t.OverSeconds+slot, time.Unix(start, 0)
		}
	}
}
