package diagnose

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
)

func TestFindingsAboutWaitsForTheRemoteTier(t *testing.T) {
	name, offsets := topicPartition{Topic: "t"}, report.OffsetRange{Start: 4, End: 9}
	for want, f := range map[string]*facts{
		"warning remote-unconfirmed []":     {tierWaits: []report.TierWait{{TopicPartition: name, Offsets: offsets}}},
		"critical leader-awaits-index []":   {tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true, Offsets: offsets, Reason: report.RebuildingIndex}}},
		"info remote-left-behind []":        {tiers: []report.TierState{{TopicPartition: name, LeftBehind: offsets}}},
		"critical leader-awaits-tiering []": {tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true}}},
		"critical lost-log-awaits-tiering [chancery configs set cluster log.accepted.losses+=t:0:9000000000000000007-9000000000000000007]": {
			tierWaits: []report.TierWait{{TopicPartition: name, Recovering: true, LogLost: true, LeaderEpoch: 7}},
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
