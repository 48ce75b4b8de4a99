package kafkaadmin

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestRemoteSizesAreJoinedByID(t *testing.T) {
	row := func(id string, bytes int64) report.TierState {
		return report.TierState{TopicPartition: report.TopicPartition{Topic: "t"}, TopicID: id, RemoteBytes: bytes}
	}
	const unknown, untiered = -1, -2
	for name, c := range map[string]struct {
		rows []report.TierState
		want int64
	}{
		"a former topic comes last": {[]report.TierState{row("new", 5), row("old", 9)}, 5},
		"only a former topic":       {[]report.TierState{row("old", 9)}, untiered},
		"nobody has measured it":    {[]report.TierState{row("new", -1), row("old", 9)}, unknown},
	} {
		got := int64(untiered)
		switch part, isTiered := remotePartsOf([]Topic{{Name: "t", ID: "new"}}, c.rows)[TopicPartition{Topic: "t"}]; {
		case part.Bytes != nil:
			got = *part.Bytes
		case isTiered:
			got = unknown
		}
		if got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
