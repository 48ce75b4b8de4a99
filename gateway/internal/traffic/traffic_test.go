package traffic

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestClientsCoverTheLastMinute(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewRegistry(func() time.Time { return now })
	pass := func(seconds int) {
		for range seconds {
			now = now.Add(time.Second)
			r.Tick()
		}
	}
	who := report.Identity{Principal: "User:alice", ClientID: "app"}
	expect := func(want report.Traffic) {
		t.Helper()
		got := r.clients(report.ClientsQuery{User: "alice"}, func(who report.Identity) report.Identity { return who })
		if len(got) != 1 || got[0] != (report.Client{Identity: who, Connections: 1, Traffic: want}) {
			t.Fatalf("got %+v, want one connection with %+v", got, want)
		}
	}
	pass(100)
	var stays, leaves Meter
	for m, latency := range map[*Meter]time.Duration{&stays: 10 * time.Millisecond, &leaves: 30 * time.Millisecond} {
		r.Open(m, func() report.Connection { return report.Connection{Identity: who} })
		m.BytesIn.Add(600)
		for range 60 {
			m.Answered(latency, 1)
		}
	}
	r.Close(&leaves)
	pass(60)
	expect(report.Traffic{BytesInPerSecond: 20, RequestsPerSecond: 2, MeanLatencyMs: 20, MaxLatencyMs: 30})
	pass(10)
	expect(report.Traffic{})
	if stays.recent != nil || len(r.departed) > 0 {
		t.Errorf("got history %v and %v, want none for idle clients", stays.recent, r.departed)
	}
}
