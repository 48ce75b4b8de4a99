package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestFindingsAboutWaitsForTheRemoteTier(t *testing.T) {
	name := topicPartition{Topic: "t"}
	offsets := report.OffsetRange{Start: 4, End: 9}
	for want, f := range map[string]*facts{
		"warning remote-unconfirmed []":     {tierWaits: []report.TierWait{{TopicPartition: name, Offsets: offsets}}},
		"critical leader-awaits-index []":   {tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true, Offsets: offsets, Reason: report.RebuildingIndex}}},
		"info remote-left-behind []":        {tiers: []report.TierState{{TopicPartition: name, LeftBehind: offsets}}},
		"critical leader-awaits-tiering []": {tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true}}},
		"critical lost-log-awaits-tiering [chancery configs set cluster log.accepted.losses+=lost-logs/t/node:0:7-7]": {
			tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true, NoTimeout: true, BeganMs: 7}},
		},
		"critical leader-awaits-store [chancery configs set cluster log.accepted.losses+=t:0:4-8]": {
			tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true, Offsets: offsets}},
		},
	} {
		f.topics = []kafkaadmin.Topic{{Name: "t"}}
		if got := judge(f); len(got) != 1 || fmt.Sprint(got[0].Severity, " ", got[0].Check, " ", got[0].Commands) != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

// A config's value has at most 32,767 bytes.
func TestOneShortCommandEndsTheWaitsOfManyLostLogs(t *testing.T) {
	for name, c := range map[string]struct {
		topics int
		asked  []string
		want   string
	}{
		"one topic":        {topics: 1, want: "lost-logs/t0/node:0:0-2998,lost-logs/t0/node:1:1-2999"},
		"many topics":      {topics: 300, want: "lost-logs/node:0:0-2998,lost-logs/node:1:1-2999"},
		"the named topics": {topics: 12, asked: []string{"t0"}, want: "lost-logs/t0/node:0:0-2988,lost-logs/t1/node:1:1-2989,"},
	} {
		f := &facts{Options: Options{Topics: c.asked}}
		for i := range c.topics {
			f.topics = append(f.topics, kafkaadmin.Topic{Name: fmt.Sprint("t", i)})
		}
		for i := range 3000 {
			f.tierWaits = append(f.tierWaits, report.TierWait{
				TopicPartition: topicPartition{Topic: f.topics[i%c.topics].Name, Partition: int32(i / c.topics)},
				Node:           int32(i % 2), Recovering: true, NoTimeout: true, BeganMs: int64(i),
			})
		}
		got := judge(f)[0].Commands
		if len(got) != 1 || !strings.Contains(got[0], "+="+c.want) || len(got[0]) > 1000 {
			t.Errorf("%s: got %.300q, want a short command with %s", name, got, c.want)
		}
	}
}
