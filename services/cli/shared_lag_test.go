package cli_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestTheOperatorSeesARunningReaderOfASharedTopicOnce(t *testing.T) {
	t.Parallel()
	open := testkit.FreeAddress(t)
	acme := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s", open, acme),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"tenant.listener.names":          "ACME",
	})
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, open)
	shell.MustRun(`set -e
chancery topics create t -p 1; chancery produce t a b
chancery tenants create acme listeners=ACME super.users=User:ANONYMOUS
chancery tenants share t --with acme --as theirs
chancery groups reset g --topic theirs --to start --execute -b ` + acme)
	reader, err := kgo.NewClient(kgo.SeedBrokers(acme), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("theirs"), kgo.DisableAutoCommit())
	check(t, err)
	defer reader.Close()
	check(t, reader.PollFetches(t.Context()).Err())

	var g kafkaadmin.Group
	described := shell.Run("chancery groups describe @acme/g -o json")
	check(t, json.Unmarshal([]byte(described), &g))
	if len(g.Offsets) != 1 || g.Offsets[0].Topic != "t" || len(g.Offsets[0].Members) != 1 || g.Lag == nil || *g.Lag != 2 {
		t.Errorf("got %s, want one partition of t with its member and a lag of 2", described)
	}
	lags, err := report.Lag.Get(t.Context(), testkit.NewClient(t, kgo.SeedBrokers(open)), report.LagQuery{Topics: []string{"t"}})
	if err != nil || len(lags.Rows) != 1 || len(lags.Rows[0].Topics) != 1 || lags.Rows[0].Topics[0].Topic != "t" {
		t.Errorf("got %+v and %v, want the reader's lag by the owner's name", lags.Rows, err)
	}
}

// A classic member keeps its assignment until it notices, and Kafka's scripts print only an exception for a topic that they cannot look up.
func TestTheOperatorSeesNoAssignmentOfATopicThatIsGone(t *testing.T) {
	t.Parallel()
	_, shell, acme := startTwoWaysIn(t)
	shell.MustRun(`set -e
chancery topics create t -p 1; chancery tenants share t --with acme --as theirs
chancery topics create deleted kept -p 1 -b $ACME`)
	member := testkit.NewClient(t, kgo.SeedBrokers(acme))
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = "g"
	join.ProtocolType = "consumer"
	join.SessionTimeoutMillis = 300_000
	join.RebalanceTimeoutMillis = 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}}
	var joined *kmsg.JoinGroupResponse
	wait.For(t, "the member to join", func() bool {
		var err error
		joined, err = join.RequestWith(t.Context(), member)
		check(t, err)
		join.MemberID = joined.MemberID
		return joined.ErrorCode == 0
	})
	var assignment kmsg.ConsumerMemberAssignment
	for _, topic := range []string{"deleted", "kept", "theirs"} {
		assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{0}})
	}
	synced, err := (&kmsg.SyncGroupRequest{
		Group: "g", Generation: joined.Generation, MemberID: joined.MemberID, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment.AppendTo(nil)}},
	}).RequestWith(t.Context(), member)
	check(t, err)
	check(t, kerr.ErrorForCode(synced.ErrorCode))
	describe := "chancery groups describe @acme/g"
	wantOutput(t, shell, describe, `TOPICS +@acme/deleted,@acme/kept,t\n`)

	shell.MustRun("chancery tenants unshare t --with acme && chancery topics delete deleted -b $ACME")
	wantOutput(t, shell, describe, `TOPICS +@acme/kept\n`)
}
