package mirror

import (
	"math"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
)

func FuzzOffsetsOfATrial(f *testing.F) {
	f.Add("group", strings.Repeat("é", MaxValueBytes), int64(7))
	f.Fuzz(func(t *testing.T, group, metadata string, offset int64) {
		_, _ = ParseOffsets(map[string]string{"0": metadata}) // It must not panic.
		want := []GroupOffset{{Group: strings.ToValidUTF8(group, ""), Topic: "t", Offset: offset, Metadata: strings.ToValidUTF8(metadata, "")}}
		if got, err := ParseOffsets(EncodeOffsets(want)); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
	})
}

func TestOffsetsThatWereNeverSavedAreNotNone(t *testing.T) {
	if _, err := ParseOffsets(nil); err == nil {
		t.Error("got no error for a resource that does not exist")
	}
	if got, err := ParseOffsets(EncodeOffsets(nil)); err != nil || len(got) > 0 {
		t.Errorf("got %v (%v), want no offsets", got, err)
	}
}

func TestATriedTopicKeepsAllItsRecords(t *testing.T) {
	config := configdef.Topic{RetentionMs: 1, RetentionBytes: 1, LocalRetentionMs: 1, LocalRetentionBytes: 1, CleanupCompact: true}
	got := (&Topic{State: FailedOver, Trial: true}).Retaining(config, map[string]string{RetentionMs: "1"})
	localMs, localBytes := got.LocalRetention()
	if max(got.RetentionMs, got.RetentionBytes, localMs, localBytes) != -1 || got.MinCompactionLagMs != math.MaxInt64 || !got.RemoteLogCopyDisable {
		t.Errorf("got %+v, want no retention, compaction or upload", got)
	}
}
