package report

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestGapsAreTheSameFromBothReleases(t *testing.T) {
	var want Result[int]
	want.AddUnanswered("node 1", TimedOut)
	want.AddUnanswered("node 12", TooOld)
	want.Missing = append(want.Missing, "gateway 3 is fenced")
	own, _ := json.Marshal(want)
	ofLast := `{"rows":null,"missing":["node 1 did not answer in time",` +
		`"node 12 cannot provide this report until the cluster is upgraded","gateway 3 is fenced"]}`
	for _, body := range []string{string(own), ofLast} {
		var got Result[int]
		if err := got.Decode([]byte(body)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", body, got, err, want)
		}
		if !got.IsSilent("node 1") || got.IsSilent("node 12") || got.IsSilent("gateway 3") {
			t.Errorf("%s: got %+v, want only node 1 to be silent", body, got.Unanswered)
		}
		got.Excuse("node 1")
		if !reflect.DeepEqual(got.Gaps, Gaps{Missing: want.Missing[1:], Unanswered: want.Unanswered[1:]}) {
			t.Errorf("%s: got %+v, want all but node 1", body, got.Gaps)
		}
	}
}
