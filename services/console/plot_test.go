package console

import (
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestPlotsJoinInstances(t *testing.T) {
	sample := func(second int64, p99 float64, errors map[string]float64) report.GatewaySample {
		l := report.GatewayLoad{ProduceP99Seconds: p99, ProduceP50Seconds: p99 / 2, ErrorsPerSecond: errors}
		return report.GatewaySample{Time: time.Unix(second, 0), GatewayLoad: l}
	}
	samples := []report.GatewaySample{
		sample(20, 0, nil), sample(10, 0.008, map[string]float64{"A": 1, "B": 2}), sample(10, 0.002, map[string]float64{"B": 3, "C": 4, "D": 2}),
	}
	store := report.Store{History: []report.StoreSample{{Time: time.Unix(10, 0), UploadBytesPerSecond: 1, ReadBytesPerSecond: 2}}}
	for want, p := range map[string]*plot{
		"p99,Median [[10,20],[8,null],[4,null]]":       plotLatency(samples),
		"All,B,C,D [[10,20],[12,0],[5,0],[4,0],[2,0]]": plotErrors(samples),
		"Uploads,Remote reads [[10],[2],[4]]":          plotStores([]report.Store{store, store, {}})[0],
	} {
		columns, err := p.Columns()
		if got := strings.Join(p.Lines, ",") + " " + columns; err != nil || got != want {
			t.Errorf("%s: got %s and %v, want %s", p.Title, got, err, want)
		}
	}
}

func TestAGatewayWithoutTrafficHasNoLatency(t *testing.T) {
	idle := report.Gateway{Name: "a", GatewayLoad: &report.GatewayLoad{}}
	p, _ := lists.Find(plotGateways([]report.Gateway{idle}, time.Unix(10, 0)), func(p *plot) bool { return p.Unit == "ms" })
	if got, err := p.Columns(); err != nil || got != "[[10],[null]]" {
		t.Errorf("got %s and %v, want a gap", got, err)
	}
}
