package mirror

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
)

func TestOnlyTheOwnersLimitsApply(t *testing.T) {
	followed := map[string]string{RetentionMs: "5", RetentionBytes: "6"}
	for _, c := range []struct {
		state   State
		localMs string
		// want has the limits of the whole log, and then those of its local part.
		want [4]int64
	}{
		{Mirroring, "5", [4]int64{-1, -1, 5, 6}},
		{Sealed, "5", [4]int64{-1, -1, 5, 6}},
		{Mirroring, "9", [4]int64{9, -1, 9, 6}},
		{Promoted, "5", [4]int64{5, 6, 5, 6}},
	} {
		local := map[string]string{RetentionMs: c.localMs, RetentionBytes: "6"}
		config, _ := configdef.NewNode(nil).Topic(local)
		config = (&Topic{State: c.state, Followed: followed}).Retaining(config, local)
		ms, bytes := config.LocalRetention()
		if got := [4]int64{config.RetentionMs, config.RetentionBytes, ms, bytes}; got != c.want {
			t.Errorf("got %v, want %+v", got, c)
		}
	}
}
