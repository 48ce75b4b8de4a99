package console

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestGroupsOfATokenHaveRights(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	registry := "http://" + testkit.FreeAddress(t)
	ctx := t.Context()
	c := startSecure(t, l, nil, properties{ //nolint:gosec // A claim's name is no credential.
		"sasl.oauthbearer.groups.claim.name": "$.realm.roles", "super.users": "User:ANONYMOUS;Group:root",
		"schema.registry.listeners": registry,
		"connections.max.reauth.ms": "0",
	})
	token := func(groups ...string) string {
		return l.CA.Token("carol", map[string]any{"realm": map[string]any{"roles": groups}})
	}
	as := func(groups []string, options ...kgo.Opt) *kgo.Client {
		return connect(t, l.SASL, append(options, kgo.DialTLSConfig(l.TLS()),
			kgo.SASL(oauth.Auth{Token: token(groups...)}.AsMechanism()))...)
	}
	c.topic("orders", 1, kgo.StringRecord("an order"))
	c.topic("payroll", 1, kgo.StringRecord("a salary"))
	for _, b := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("Group:staff").AllowHosts().Topics("*").Groups("*"),
		kadm.NewACLs().Deny("Group:temps").DenyHosts().Topics("payroll"),
	} {
		_, err := c.AdminClient.CreateACLs(ctx, b.ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
		check(t, err)
	}
	for want, groups := range map[string][]string{"[]": {"temps"}, "[orders]": {"temps", "staff"}, "[orders payroll]": {"temps", "root"}} {
		topics, err := kadm.NewClient(as(groups)).ListTopics(ctx)
		if got := fmt.Sprint(topics.Names()); err != nil || got != want {
			t.Errorf("the groups %q see %s (%v), want %s", groups, got, err, want)
		}
	}

	t.Run("a coordinator matches expressions with them", func(t *testing.T) {
		next := context.WithValue(context.Background(), "opt_in_kafka_next_gen_balancer_beta", true) //nolint:staticcheck // The client's key.
		member := as([]string{"staff", "temps"}, kgo.WithContext(next), kgo.ConsumerGroup("g"), kgo.ConsumeRegex(),
			kgo.ConsumeTopics("orders|payroll"))
		waiting, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		check(t, member.PollRecords(waiting, 1).Err())
		groups, err := c.AdminClient.DescribeConsumerGroups(ctx, "g")
		check(t, err)
		if members := groups["g"].Members; len(members) != 1 || !slices.Equal(members[0].TargetAssignment.Topics(), []string{"orders"}) {
			t.Errorf("got the members %+v, want one with orders alone", members)
		}
	})

	t.Run("a delegation token is no way round a denial", func(t *testing.T) {
		for group, want := range map[string]error{"staff": nil, "temps": kerr.DelegationTokenAuthorizationFailed} {
			if _, err := kadm.NewClient(as([]string{group})).CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err,
				want) {
				t.Errorf("%s: got %v, want %v", group, err, want)
			}
		}
	})

	t.Run("the console and the registry", func(t *testing.T) {
		many := []string{"staff", "temps"}
		for i := range 200 {
			many = append(many, fmt.Sprintf("%036d", i))
		}
		v := visit(t, c.url, l.TLS())
		for _, cookie := range v.post("/login", "token", token(many...)).want(200, "carol").Request.Cookies() {
			if len(cookie.String()) > 4000 {
				t.Errorf("cookie %s has %d bytes, which browsers drop", cookie.Name, len(cookie.String()))
			}
		}
		v.get("/topics").want(200, "orders", "!payroll")
		v.post("/login", "token", token("staff")).want(200)
		v.get("/topics").want(200, "orders", "payroll")
		for want, groups := range map[int][]string{200: {"staff"}, 403: {"staff", "temps"}} {
			bearer := func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token(groups...)) }
			if got := callRegistry(t, registry+"/subjects/payroll-value/versions", "POST", `{"schema":"\"int\""}`, bearer); got != want {
				t.Errorf("the groups %q: got %d, want %d", groups, got, want)
			}
		}
		v.get("/schemas").want(200, "payroll-value")
	})

	t.Run("a new login replaces them, also in a fetch session", func(t *testing.T) {
		conn, err := tls.Dial("tcp", l.SASL, l.TLS())
		check(t, err)
		defer conn.Close()
		check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		ask := func(q kmsg.Request) kmsg.Response {
			_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, q, 1))
			var size int32
			check(t, errors.Join(err, binary.Read(conn, binary.BigEndian, &size)))
			frame := make([]byte, size)
			resp := q.ResponseKind()
			_, err = io.ReadFull(conn, frame)
			check(t, errors.Join(err, resp.ReadFrom(frame[4:])))
			return resp
		}
		login := func(groups ...string) {
			ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"})
			ask(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token(groups...) + "\x01\x01")})
		}
		login("staff")
		fetch := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{{
			Topic: "payroll", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1, CurrentLeaderEpoch: -1,
				PartitionMaxBytes: 1 << 20}},
		}}}
		fetch.SessionID = ask(fetch).(*kmsg.FetchResponse).SessionID
		fetch.Topics = nil
		for range 3 {
			fetch.SessionEpoch++
			ask(fetch)
		}
		login("staff", "temps")
		fetch.SessionEpoch++
		got := ask(fetch).(*kmsg.FetchResponse)
		if len(got.Topics) != 1 || got.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
			t.Errorf("got %+v, want TOPIC_AUTHORIZATION_FAILED", got)
		}
	})
}
