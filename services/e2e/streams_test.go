package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestStreamsInternalTopics joins streams groups as a client that may only create topics whose names start with "app-".
func TestStreamsInternalTopics(t *testing.T) {
	slots.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	bootstrap := []string{testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0", "offsets.topic.num.partitions": "1",
	}}).Bootstrap}
	adm := testkit.AdminOf(t, bootstrap)
	broker := testkit.ClientOf(t, bootstrap, kgo.MaxVersions(nil)).SeedBrokers()[0]
	testkit.CreateTopics(ctx, t, adm, 3, 1, nil, "input")
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("app-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll),
		kadm.NewACLs().Topics("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe),
	} {
		if _, err := adm.CreateACLs(ctx, acls.Allow("User:ANONYMOUS").AllowHosts("*")); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		changelog kmsg.TopicInfo
		want      string
	}{
		{kmsg.TopicInfo{Topic: "app-log", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}, "Partitions:[0 1 2]"},
		{kmsg.TopicInfo{Topic: "app-replicated", ReplicationFactor: 3}, "Creation failed: app-replicated ("},
		{kmsg.TopicInfo{Topic: "foreign"}, "Unauthorized to CREATE on topics foreign."},
	} {
		join := &kmsg.StreamsGroupHeartbeatRequest{
			Group: tt.changelog.Topic, MemberID: "m", ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
				SubtopologyID: "0", SourceTopics: []string{"input"}, StateChangelogTopics: []kmsg.TopicInfo{tt.changelog},
			}}},
		}
		wait.Within(ctx, t, "a response with "+tt.want, func() (bool, error) {
			resp, err := join.RequestWith(ctx, broker)
			if got := fmt.Sprintf("%+v", resp); !strings.Contains(got, tt.want) {
				return false, errors.Join(err, fmt.Errorf("got %s", got))
			}
			return true, nil
		})
	}
	topics, err := adm.ListTopics(ctx)
	if want := []string{"app-log", "input"}; err != nil || !slices.Equal(topics.Names(), want) {
		t.Errorf("topics = %v, %v, want %v", topics.Names(), err, want)
	}
	configs, err := adm.DescribeTopicConfigs(ctx, "app-log")
	if err != nil || !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" && c.MaybeValue() == "compact" }) {
		t.Errorf("configs of the changelog = %v, %v, want cleanup.policy=compact", configs, err)
	}
}
