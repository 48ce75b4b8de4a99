package console

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestMostConnectionsNamesTheClientThatLeaks(t *testing.T) {
	all := make([]report.Connection, 13)
	for i := range all {
		all[i].ClientID = "leaky-report"
	}
	all[0].ClientID = "billing"
	if got := mostConnections(all); len(got) != 1 || got[0].ClientID != "leaky-report" || !got[0].OtherIDs {
		t.Errorf("got %+v, want leaky-report and others", got)
	}
}
