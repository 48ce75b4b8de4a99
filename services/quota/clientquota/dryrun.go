package clientquota

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// DryRunResult is the result of a dry run.
type DryRunResult struct {
	// Since is the start of the shortest history.
	Since      time.Time `json:"since"`
	Incomplete bool      `json:"incomplete"`
	// Covered counts the groups of clients to which the quota would apply.
	Covered   int         `json:"covered"`
	Throttled []Throttled `json:"throttled"`
}

// Throttled is a group of clients that would have been over the quota.
type Throttled struct {
	Clients string `json:"clients"`
	// Gateway is an id, or "all" under quota.scope=cluster.
	Gateway  string  `json:"gateway"`
	PeakRate float64 `json:"peak_rate"`
	// OverSeconds is the time above the quota; LagSeconds is the furthest that the clients would have fallen behind.
	OverSeconds float64   `json:"over_seconds"`
	LagSeconds  float64   `json:"lag_seconds"`
	LastOver    time.Time `json:"last_over"`
}

// Judge replays the histories of all gateways under a quota.
func Judge(histories []report.History, quota float64) DryRunResult {
	v := DryRunResult{Throttled: []Throttled{}}
	series := map[Throttled]map[int64]float64{}
	groups := map[string]bool{}
	for _, h := range histories {
		v.Incomplete = v.Incomplete || h.Incomplete
		if h.Since.After(v.Since) {
			v.Since = h.Since
		}
		for clients, rates := range h.Rates {
			key := Throttled{Clients: clients, Gateway: "all"}
			if !h.ClusterScope {
				key.Gateway = strconv.Itoa(int(h.Gateway))
			}
			groups[clients] = true
			if series[key] == nil {
				series[key] = map[int64]float64{}
			}
			for start, rate := range rates {
				series[key][start] += rate
			}
		}
	}
	v.Covered = len(groups)
	for t, rates := range series {
		t.replay(rates, quota)
		if t.OverSeconds > 0 {
			v.Throttled = append(v.Throttled, t)
		}
	}
	slices.SortFunc(v.Throttled, func(a, b Throttled) int {
		return cmp.Or(cmp.Compare(b.LagSeconds, a.LagSeconds), cmp.Compare(a.Clients, b.Clients), cmp.Compare(a.Gateway, b.Gateway))
	})
	return v
}

func (t *Throttled) replay(rates map[int64]float64, quota float64) {
	slot := SlotLength.Seconds()
	var doneAt float64
	for _, start := range slices.Sorted(maps.Keys(rates)) {
		doneAt = max(doneAt, float64(start)) + rates[start]/quota*slot
		t.PeakRate = max(t.PeakRate, rates[start])
		t.LagSeconds = max(t.LagSeconds, doneAt-float64(start)-slot)
		if rates[start] > quota {
			t.OverSeconds += slot
			t.LastOver = time.Unix(start, 0)
		}
	}
}
