package tenantusage

import (
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/report"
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
		t.windowCut[i] += cut[i]
		t.allCut[i] += cut[i]
	}
	crossZone := t.crossZone.ByPurpose()
	if t.crossZone = (report.ZoneBytes{}); cut == [len(rates)]int64{} && crossZone == nil {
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

// measureRates ends a window of the given length.
func (t *Tally) measureRates(window time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, counter := range t.traffic() {
		uncut := counter.Load()
		t.own[rates[i]] = int64(float64(t.windowCut[i]+uncut)/window.Seconds() + 0.5)
		t.windowCut[i] = -uncut
	}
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
	all := t.allCut
	for i, counter := range t.traffic() {
		all[i] += counter.Load()
	}
	return Traffic{all[0], all[1], all[2], all[3]}
}
