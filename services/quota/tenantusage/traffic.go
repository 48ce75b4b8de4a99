package tenantusage

import (
	"slices"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// rates are the limits on the counters of Tally.traffic, in its order.
var rates = [...]tenant.Limit{tenant.ProduceByteRate, tenant.FetchByteRate, tenant.ColdReadByteRate, tenant.RequestRate}

func (t *Tally) traffic() [len(rates)]*atomic.Int64 {
	return [...]*atomic.Int64{&t.BytesIn, &t.BytesOut, &t.ColdReadBytes, &t.Requests}
}

// cutTraffic takes the traffic that is in no batch yet; nil if there is none. It needs t.mu.
func (t *Tally) cutTraffic() *controllerv1.TenantTraffic {
	var cut [len(rates)]int64
	for i, counter := range t.traffic() {
		cut[i] = counter.Swap(0)
		t.allCut[i] += cut[i]
	}
	crossZone := t.crossZone.ByPurpose()
	t.crossZone = (report.ZoneBytes{})
	if cut == [len(rates)]int64{} && crossZone == nil {
		return nil
	}
	return &controllerv1.TenantTraffic{
		Name: t.name, BytesIn: cut[0], BytesOut: cut[1], ColdReadBytes: cut[2], Requests: cut[3], CrossZoneBytes: crossZone,
	}
}

// AddCrossZone counts bytes between zones, if their purpose is billed.
func (t *Tally) AddCrossZone(purpose report.ZonePurpose, bytes int64) {
	if t == nil {
		return
	}
	if i := purpose.BillIndex(); i >= 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.crossZone[i] += bytes
	}
}

// totals returns the traffic since the process started. It needs t.mu.
func (t *Tally) totals() [len(rates)]int64 {
	all := t.allCut
	for i, counter := range t.traffic() {
		all[i] += counter.Load()
	}
	return all
}

type trafficSample struct {
	at     time.Time
	totals [len(rates)]int64
}

// measureRates averages over report.RateWindow, or over the tally's life if that is shorter. A throttled client sends in bursts, so
// over a few seconds its rate would flip between 0 and a multiple of its limit.
func (t *Tally) measureRates(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.samples) > 1 && now.Sub(t.samples[1].at) >= report.RateWindow {
		t.samples = slices.Delete(t.samples, 0, 1)
	}
	first := t.samples[0]
	last := trafficSample{now, t.totals()}
	seconds := max(now.Sub(first.at), rateInterval).Seconds()
	for i, l := range rates {
		t.own[l] = int64(float64(last.totals[i]-first.totals[i])/seconds + 0.5)
	}
	t.samples = append(t.samples, last)
}

// Traffic is what a tenant has been billed for.
type Traffic struct {
	BytesIn       int64 `json:"bytes_in"`
	BytesOut      int64 `json:"bytes_out"`
	ColdReadBytes int64 `json:"cold_read_bytes"`
	Requests      int64 `json:"requests"`
}

// Total returns the traffic since the process started.
func (t *Tally) Total() Traffic {
	if t == nil {
		return Traffic{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.totals()
	return Traffic{all[0], all[1], all[2], all[3]}
}
