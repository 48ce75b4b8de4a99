package kafkaadmin

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestWhichConfigsDestroyRecords(t *testing.T) {
	// A change is KIND KEY=VALUE, or KIND KEY to delete it.
	alterations := func(text string) (all []Alteration) {
		for change := range strings.SplitSeq(text, "; ") {
			kind, setting, _ := strings.Cut(change, " ")
			key, value, set := strings.Cut(setting, "=")
			c := Alteration{Resource{kind, "t"}, ConfigChange{Name: key, Value: value}}
			if !set {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			all = append(all, c)
		}
		return all
	}
	for _, c := range [][3]string{
		{"", "topic retention.ms=1d", "retention.ms becomes 1d"},
		{"", "topic retention.ms=2d", ""},
		{"", "topic retention.ms=forever", ""},
		{"topic retention.ms=-1", "topic retention.ms", "retention.ms becomes 2d"},
		{"topic retention.ms=-1; cluster log.retention.ms=-1", "topic retention.ms", ""},
		{"topic retention.ms=-1", "cluster log.retention.ms=1", ""},
		{"", "cluster log.retention.bytes=1KiB", "retention.bytes becomes 1KiB"},
		{"topic cleanup.policy=compact", "topic retention.ms=1", ""},
		{"topic cleanup.policy=compact", "topic cleanup.policy", "retention.ms becomes 2d"},
		{"topic cleanup.policy=compact", "topic delete.retention.ms=1s", "delete.retention.ms becomes 1s, which removes only tombstones"},
		{"", "topic cleanup.policy=compact", "compaction keeps only the last record of each key"},
		{"topic remote.storage.enable=true", "cluster log.cleanup.policy=compact", ""},
		{"topic remote.storage.enable=true", "topic cleanup.policy=compact", "compaction keeps only the last record of each key"},
		{"topic remote.storage.enable=true; cluster log.cleanup.policy=compact", "topic cleanup.policy=compact", "compaction keeps only the last record of each key"},
		{"topic cleanup.policy=compact", "topic remote.storage.enable=true", ""},
		{"topic remote.storage.enable=true; topic cleanup.policy=compact", "topic delete.retention.ms=1s", "delete.retention.ms becomes 1s, which removes only tombstones"},
		{"topic remote.storage.enable=true", "topic remote.storage.enable=false", "its remote tier is deleted"},
		{"", "cluster unclean.leader.election.enable=true", UncleanCause},
	} {
		l := layersOf([]kmsg.DescribeConfigsResponseResourceConfig{{
			Name: "retention.ms", Value: new("604800000"), Source: kmsg.ConfigSourceDefaultConfig,
			ConfigSynonyms: []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
				{Name: "log.retention.hours", Value: new("48"), Source: kmsg.ConfigSourceStaticBrokerConfig},
			},
		}})
		before := l.alter("t", alterations(c[0]))
		if got := configLoss(before, l.alter("t", alterations(c[1])), time.Now()).Cause; got != c[2] {
			t.Errorf("%q after %q: got the cause %q, want %q", c[1], c[0], got, c[2])
		}
	}
}

func TestWhatIsNotKnownIsNeverZero(t *testing.T) {
	whole := Partition{StartOffset: new(int64(10)), EndOffset: new(int64(20)), SizeBytes: new(int64(100))}
	unsized := Partition{StartOffset: whole.StartOffset, EndOffset: whole.EndOffset}
	groups := positions{"g": {0: new(int64(16))}}
	for _, c := range []struct {
		loss      Loss
		partition Partition
		groups    positions
		allGroups bool
		want      string
	}{
		{Loss{all: true}, whole, groups, true, `10 records (100 B on disk); it is read by "g" (unread: 4)`},
		{Loss{all: true}, whole, nil, false, `10 records (100 B on disk); its groups are unknown`},
		{Loss{all: true}, unsized, groups, false, `10 records (an unknown size on disk); it is read by "g" (unread: 4), and other groups`},
		{Loss{all: true}, Partition{}, groups, true, `an unknown number of records; it is read by "g" (unread: unknown)`},
		{Loss{before: []int64{5}}, whole, nil, true, `an unknown number of records`},
		{Loss{keepBytes: new(int64(30))}, unsized, nil, true, `an unknown number of records`},
		{Loss{keepBytes: new(int64(30))}, whole, groups, true, `7 records (about 70 B on disk); it is read by "g" (unread: 1)`},
	} {
		cost := Cost{topics: []topicCost{measureLoss(c.loss, []Partition{c.partition}, nil, c.groups)}, allGroups: c.allGroups}
		if got := cost.Lines(nil)[0]; !strings.Contains(got, "loses "+c.want) || !cost.topics[0].losesRecords() {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
