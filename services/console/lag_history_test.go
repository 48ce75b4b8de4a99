package console

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestPlotLag(t *testing.T) {
	history := []report.LagSeries{
		{IntervalMs: 60_000, Samples: []report.LagSample{{TimeMs: 60_000, Records: 1, Seconds: 9}, {TimeMs: 240_000, Records: 2, Seconds: 1}}},
		{IntervalMs: 60_000, Samples: []report.LagSample{{TimeMs: 60_000, Records: 10, Seconds: 3}}},
	}
	var g kafkaadmin.Group
	g.Lag = new(int64(7))
	g.LagSeconds = new(int64(4))
	got := plotLag(history, g, time.Unix(250, 0))
	if want := (lagPlots{"[[60,120,240,250],[11,null,2,7]]", "[[60,120,240,250],[9,null,1,4]]", 190}); *got != want {
		t.Errorf("got %v, want %v", *got, want)
	}
	if got := plotLag(nil, kafkaadmin.Group{}, time.Unix(250, 0)); got != nil {
		t.Errorf("got %v for an unknown lag, want no plot", got)
	}
}
