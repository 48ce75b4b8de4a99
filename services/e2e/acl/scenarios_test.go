package acl

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func request(key kmsg.Key, n names, fields values) kmsg.Request {
	x := latest(key)
	x.fields = func(names) values { return fields }
	return x.request(n)
}

func TestClientsFollowGrantsAndRevocations(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"alice": nil})
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	n := c.names("a")[0]
	c.must("alice", request(kmsg.Produce, n, nil), topicDenied)
	grant := kadm.NewACLs().Topics(n.topic).Groups(n.group).ResourcePatternType(acl.Literal).Allow("User:alice").AllowHosts().Operations(acl.Read, acl.Write)
	_, err := c.AdminClient.CreateACLs(ctx, grant)
	testkit.Must(c.t, err)
	c.must("alice", request(kmsg.Produce, n, nil))

	c.Stop()
	c.Start()
	alice := c.client("alice", kgo.ConsumeTopics(n.topic), kgo.ConsumerGroup(n.group), kgo.FetchMaxWait(timeout/600))
	testkit.Must(c.t, alice.ProduceSync(ctx, &kgo.Record{Topic: n.topic}).FirstErr())
	testkit.Must(c.t, alice.PollFetches(ctx).Err())

	// The fetch session was opened with the right, and its requests no longer name the topic.
	_, err = kadm.NewClient(c.client(superUser)).DeleteACLs(ctx,
		kadm.NewACLs().Topics(n.topic).ResourcePatternType(acl.Literal).Allow("User:alice").AllowHosts().Operations(acl.Read))
	testkit.Must(c.t, err)
	for err == nil {
		err = alice.PollFetches(ctx).Err()
	}
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("polling after the revocation: got %v, want %s", err, topicDenied)
	}
}

func TestPartialRights(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{
		"reader":  entries(acl.Allow, "own", right{acl.Read, acl.Topic}, right{acl.Read, acl.Group}),
		"creator": slices.Concat(entries(acl.Allow, "", right{acl.Create, acl.Cluster}), entries(acl.Allow, "own", right{acl.Describe, acl.Topic}, right{acl.Read, acl.Group})),
		"proxy":   entries(acl.Allow, "", right{acl.ClusterAction, acl.Cluster}),
	})
	all := c.names("own", "foreign")
	own := all[0]
	foreign := all[1]
	c.populate(own)
	run := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			c.t = t
			clear(c.conns)
			test(t)
		})
	}
	exists := func(topic string) bool {
		return errorsIn(c.ask(api.Broker, superUser, request(kmsg.Metadata, names{topic: topic}, nil))) == nil
	}

	run("auto-creation needs Describe and Create", func(t *testing.T) {
		auto := values{"AllowAutoTopicCreation": true}
		c.must("reader", request(kmsg.Metadata, names{topic: "own-1"}, auto), topicDenied)
		c.must("creator", request(kmsg.Metadata, names{topic: "foreign-1"}, auto), topicDenied)
		c.must("creator", request(kmsg.Metadata, names{topic: "own-2"}, auto), "UNKNOWN_TOPIC_OR_PARTITION")
		wait.For(c.t, "the allowed topic", func() bool { return exists("own-2") })
		if exists("own-1") || exists("foreign-1") {
			t.Error("a denied topic exists, want it not created")
		}
	})
	run("internal topics of a streams group need Create", func(t *testing.T) {
		join := func(user string) []byte {
			changelog := values{"Group": "own-" + user, "StateChangelogTopics": []kmsg.TopicInfo{{Topic: "own-" + user}}}
			return c.must(user, request(kmsg.StreamsGroupHeartbeat, own, changelog)).AppendTo(nil)
		}
		if got, want := join("reader"), "Unauthorized to CREATE on topics own-reader."; !bytes.Contains(got, []byte(want)) {
			t.Errorf("got %q, want the status %q", got, want)
		}
		join("creator")
		wait.For(c.t, "the allowed topic", func() bool { return exists("own-creator") })
		if exists("own-reader") {
			t.Error("the denied topic exists, want it not created")
		}
	})
	run("CreateTopics hides configs and colliding names", func(t *testing.T) {
		got := c.must("creator", request(kmsg.CreateTopics, own, nil)).(*kmsg.CreateTopicsResponse).Topics[0]
		if got.ConfigErrorCode != kerr.TopicAuthorizationFailed.Code || len(got.Configs) > 0 {
			t.Errorf("got %+v, want a config error and no configs", got)
		}
		resp := c.must("creator", request(kmsg.CreateTopics, own, values{"Topic": "foreign_topic"}), "INVALID_TOPIC_EXCEPTION")
		if got := *resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorMessage; strings.Contains(got, foreign.topic) {
			t.Errorf("got %q, want a message without the existing name", got)
		}
	})
	run("a missing topic is reported only with Describe", func(t *testing.T) {
		c.must("reader", request(kmsg.DeleteTopics, names{topic: "own-missing"}, nil), "UNKNOWN_TOPIC_OR_PARTITION")
		c.must("reader", request(kmsg.DeleteTopics, names{topic: "missing"}, nil), topicDenied)
		c.must("reader", request(kmsg.Produce, names{topic: "missing"}, values{"Version": 12}), topicDenied)
		c.must("reader", request(kmsg.Fetch, names{topic: "missing"}, values{"Version": 12}), topicDenied)
	})
	run("authorized operations", func(t *testing.T) {
		include := values{"IncludeAuthorizedOperations": true, "IncludeTopicAuthorizedOperations": true, "IncludeClusterAuthorizedOperations": true}
		for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.DescribeTopicPartitions, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe} {
			resp := c.must("reader", request(key, latest(key).groupFor(own), include))
			if got, want := numbers(reflect.ValueOf(resp), "AuthorizedOperations")[0], int64(1<<acl.Read|1<<acl.Describe); got != want {
				t.Errorf("%s: got operations %b, want %b", key.Name(), got, want)
			}
		}
		for user, want := range map[string]int32{"creator": 0, superUser: acl.ClusterOperations} {
			if got := c.must(user, request(kmsg.DescribeCluster, own, include)).(*kmsg.DescribeClusterResponse).ClusterAuthorizedOperations; got != want {
				t.Errorf("the cluster as %s: got operations %b, want %b", user, got, want)
			}
		}
	})
	run("pipelined commits are checked one by one", func(t *testing.T) {
		allowed := request(kmsg.OffsetCommit, own, nil)
		other := request(kmsg.OffsetCommit, foreign, nil)
		mixed := request(kmsg.OffsetCommit, own, nil)
		join(reflect.ValueOf(mixed).Elem(), reflect.ValueOf(other).Elem())
		want := [][]string{{groupDenied}, nil, {topicDenied}, {groupDenied}, nil}
		for i, resp := range c.pipeline(api.Broker, "reader", other, allowed, mixed, other, allowed) {
			if got := errorsIn(resp); !slices.Equal(got, want[i]) {
				t.Errorf("commit %d: got errors %v, want %v", i, got, want[i])
			}
		}
	})
	run("a regular expression matches only visible topics", func(t *testing.T) {
		var body []byte
		fields := values{"Group": "own-regex", "SubscribedTopicNames": nil, "SubscribedTopicRegex": ".*"}
		wait.For(c.t, "an assignment", func() bool {
			resp := c.must("reader", request(kmsg.ConsumerGroupHeartbeat, own, fields)).(*kmsg.ConsumerGroupHeartbeatResponse)
			fields["MemberEpoch"] = resp.MemberEpoch
			body = resp.AppendTo(nil)
			return bytes.Contains(body, own.topicID[:])
		})
		if bytes.Contains(body, foreign.topicID[:]) {
			t.Error("the foreign topic was assigned, want only the reader's")
		}
	})
	run("an envelope has the rights of the principal inside", func(t *testing.T) {
		inner := request(kmsg.CreateTopics, names{topic: "enveloped"}, nil)
		for user, want := range map[string][]string{"reader": {topicDenied}, "creator": nil} {
			envelope := c.ask(api.Controller, "proxy", &kmsg.EnvelopeRequest{
				RequestData:      new(kmsg.RequestFormatter).AppendRequest(nil, inner, 1)[4:],
				RequestPrincipal: (&kmsg.DefaultPrincipalData{Type: "User", Name: user}).AppendTo(nil), ClientHostAddress: []byte{127, 0, 0, 1},
			}).(*kmsg.EnvelopeResponse)
			testkit.Must(c.t, kerr.ErrorForCode(envelope.ErrorCode))
			resp := inner.ResponseKind()
			testkit.Must(c.t, resp.ReadFrom(envelope.ResponseData[5:]))
			if got := errorsIn(resp); !slices.Equal(got, want) {
				t.Errorf("for %s: got errors %v, want %v", user, got, want)
			}
		}
	})
}
