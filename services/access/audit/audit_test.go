package audit

import (
	"bytes"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var ordersID = uuid.Random()

// connection logs requests as a listener does.
type connection struct {
	t       *testing.T
	commits Commits
}

var lineParts = regexp.MustCompile(`^time=\S+ level=INFO msg=change logger=audit principal=User:alice host=10.0.0.1 api=\w+ (.*) client_id=.*`)

// lines returns what the log says about a request, without the client. A nil response is one that never came.
func (c *connection) lines(q kmsg.Request, resp kmsg.Response) (lines []string) {
	d, err := metadata.Empty("c").Apply(0, 1, &metarecord.TopicRecord{Name: "orders", TopicID: ordersID})
	if err != nil {
		c.t.Fatal(err)
	}
	var out bytes.Buffer
	log := New(configdef.NewNode(nil), slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError})))
	var body []byte
	if resp != nil {
		resp.SetVersion(q.GetVersion())
		body = resp.AppendTo(nil)
	}
	p := log.Begin(Client{Principal: "User:alice", Host: "/10.0.0.1"}, d.Image(),
		Request{q.Key(), q.GetVersion(), q.AppendTo(nil), &c.commits})
	p.End(body)
	p.End(nil)
	for line := range strings.Lines(out.String()) {
		lines = append(lines, strings.ReplaceAll(lineParts.ReplaceAllString(strings.TrimSpace(line), "$1"), "what.", ""))
	}
	return lines
}

func (c *connection) want(q kmsg.Request, resp kmsg.Response, want ...string) {
	c.t.Helper()
	if got := c.lines(q, resp); !slices.Equal(got, want) {
		c.t.Errorf("%T: got\n%s\nwant\n%s", q, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestEveryAPIIsAChangeOrKnownNotToBe(t *testing.T) {
	reads := regexp.MustCompile(`^(Describe|List|Read|Get|Find|Fetch)|Describe$`)
	others := strings.Fields(`Metadata OffsetFetch OffsetForLeaderEpoch ApiVersions SaslHandshake SaslAuthenticate PushTelemetry
		Produce AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit ShareFetch ShareAcknowledge
		JoinGroup SyncGroup Heartbeat ConsumerGroupHeartbeat ShareGroupHeartbeat StreamsGroupHeartbeat
		StreamsGroupTopologyDescriptionUpdate Envelope Vote BeginQuorumEpoch EndQuorumEpoch UpdateRaftVoter AlterPartition
		BrokerRegistration BrokerHeartbeat ControllerRegistration AllocateProducerIds AssignReplicasToDirs`)
	for spec := range api.On(api.Broker | api.Controller) {
		if slices.Contains(changing, kmsg.Key(spec.Key)) == (reads.MatchString(spec.Name) || slices.Contains(others, spec.Name)) {
			t.Errorf("%s: want it in changing, or here if it only reads or is the ordinary work of clients and nodes", spec.Name)
		}
	}
}

// fill gives each list an entry, and each string and byte string a text.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("text")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() {
				fill(field)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte("secret"))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	default:
	}
}

func TestEveryChangeSaysWhatAndHowItEnded(t *testing.T) {
	for _, key := range changing {
		for spec, version := api.Lookup(key), api.Lookup(key).Min; version <= spec.Max; version++ {
			q := key.Request()
			fill(reflect.ValueOf(q).Elem())
			q.SetVersion(version)
			if commit, ok := q.(*kmsg.OffsetCommitRequest); ok {
				commit.Generation = -1
			}
			for result, resp := range map[string]kmsg.Response{Unknown: nil,
				"POLICY_VIOLATION": api.ErrorResponse(q, errcode.PolicyViolation.Err())} {
				lines := (&connection{t: t}).lines(q, resp)
				wrong := func(line string) bool {
					return !strings.HasSuffix(line, " result="+result) || strings.Contains(line, "secret") ||
						strings.Contains(line, "115,101,99")
				}
				if len(lines) == 0 || slices.ContainsFunc(lines, wrong) {
					t.Errorf("%s v%d: got %q, want what was asked for, no secret, and the result %s", spec.Name, version, lines, result)
				}
			}
		}
	}
}

func TestEachItemHasItsOwnResult(t *testing.T) {
	c := connection{t: t}
	denied := int16(errcode.TopicAuthorizationFailed)
	c.want(&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("a")}, {TopicID: ordersID}}},
		&kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{
			{Topic: new("orders"), TopicID: ordersID}, {Topic: new("a"), ErrorCode: denied},
		}}, "topic=a result=TOPIC_AUTHORIZATION_FAILED", "topic=orders result=OK")

	create := kmsg.CreateACLsRequestCreation{
		ResourceType: 2, ResourceName: "a", ResourcePatternType: 3, Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3,
	}
	const rule = "resource_type=TOPIC resource=a pattern=LITERAL principal=User:bob host=* operation=READ permission=ALLOW result="
	c.want(&kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{create, create}},
		&kmsg.CreateACLsResponse{Results: []kmsg.CreateACLsResponseResult{{ErrorCode: int16(errcode.PolicyViolation)}, {}}},
		rule+"POLICY_VIOLATION", rule+"OK")
	deleted := kmsg.DeleteACLsResponseResultMatchingACL{
		ResourceType: 2, ResourceName: "a", ResourcePatternType: 3, Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3,
	}
	c.want(&kmsg.DeleteACLsRequest{Version: 3, Filters: make([]kmsg.DeleteACLsRequestFilter, 2)},
		&kmsg.DeleteACLsResponse{Results: []kmsg.DeleteACLsResponseResult{{},
			{MatchingACLs: []kmsg.DeleteACLsResponseResultMatchingACL{deleted}}}},
		rule+"OK")
}

func TestSecretsStayOut(t *testing.T) {
	c := connection{t: t}
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 4,
		ResourceName: "1"}}}
	var want []string
	for _, x := range [][2]string{{"listener.name.a.ssl.key.password", "[hidden]"}, {"my.plugin", "[hidden]"}, {"log.retention.ms", "7"}} {
		alter.Resources[0].Configs = append(alter.Resources[0].Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: x[0], Value: new("7")})
		want = append(want, "resource_type=BROKER resource=1 name="+x[0]+" op=SET value="+x[1]+" result=UNKNOWN")
	}
	c.want(alter, nil, want...)
	misplaced, _ := tenant.Request("acme", tenant.Alter, map[string][]string{"password": {"secret"}})
	c.want(misplaced, nil, "resource_type=TENANT resource=acme name=action op=SET value=alter result=UNKNOWN",
		"resource_type=TENANT resource=acme name=password op=SET value=[hidden] result=UNKNOWN")
	c.want(&kmsg.CreateDelegationTokenRequest{Version: 3}, &kmsg.CreateDelegationTokenResponse{TokenID: "id", HMAC: []byte("secret")},
		"expires_ms=0 token_id=id token_digest=2bb80d537b1da3e3 result=OK")
	c.want(&kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: []byte("secret")}, &kmsg.ExpireDelegationTokenResponse{ExpiryTimestamp: 5},
		"token_digest=2bb80d537b1da3e3 expires_ms=5 result=OK")
}

func TestUsersTextStaysText(t *testing.T) {
	c := connection{t: t}
	c.want(&kmsg.DeleteGroupsRequest{Groups: []string{"a\nmsg=change result=OK", strings.Repeat("x", 30_000)}}, nil,
		`group="a\nmsg=change result=OK" result=UNKNOWN`, "group="+strings.Repeat("x", maxValueBytes)+"... result=UNKNOWN")

	padded := mirror.Request(false, mirror.Change{Action: mirror.Promote, Topic: "orders"})
	*padded.Resources[0].Configs[0].Value = strings.Repeat(" ", 2*maxValueBytes) + `{"action":"promote"}`
	c.want(padded, nil, `resource_type=MIRROR resource=orders name=change op=SET value="{\"action\":\"promote\"}" result=UNKNOWN`)
}

func TestFailuresCannotHideAChange(t *testing.T) {
	q := &kmsg.DeleteGroupsRequest{Groups: append(make([]string, 3*MaxFailures), "last")}
	resp := api.ErrorResponse(q, errcode.InvalidGroupId.Err()).(*kmsg.DeleteGroupsResponse)
	resp.Groups[3*MaxFailures].ErrorCode = 0
	lines := (&connection{t: t}).lines(q, resp)
	if len(lines) != MaxFailures+2 || lines[MaxFailures] != "group=last result=OK" ||
		!strings.Contains(lines[MaxFailures+1], "count=2000") {
		t.Errorf("got %d lines that end in %q, want %d failures, the change and a count", len(lines), lines[len(lines)-2:], MaxFailures)
	}
}

func TestOnlyResetsAreChanges(t *testing.T) {
	for _, version := range []int16{7, 10} {
		c := connection{t: t}
		commit := func(generation int32, offset int64, code errcode.Code, want ...string) {
			t.Helper()
			q := &kmsg.OffsetCommitRequest{Version: version, Group: "g", Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "orders", TopicID: ordersID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
			}}
			c.want(q, api.ErrorResponse(q, code.Err()), want...)
		}
		commit(3, 9, errcode.None)
		commit(-1, 5, errcode.NotCoordinator, "group=g topic=orders partition=0 offset=5 result=NOT_COORDINATOR")
		commit(-1, 5, errcode.None, "group=g topic=orders partition=0 offset=5 result=OK")
		commit(-1, 5, errcode.None)
		commit(-1, 8, errcode.None)
		commit(-1, 7, errcode.None, "group=g topic=orders partition=0 offset=7 result=OK")
	}
}

func TestValidationIsNoChange(t *testing.T) {
	(&connection{t: t}).want(&kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: true, Topics: make([]kmsg.CreateTopicsRequestTopic, 1)},
		nil)
}

func TestATenantsDryRunIsNoChange(t *testing.T) {
	c := connection{t: t}
	q, _ := tenant.Request("acme", tenant.Delete.DryRun(true), nil)
	c.want(q, nil)

	// Of two actions, the controller takes the last.
	second := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: tenant.ActionKey, Value: new(string(tenant.Delete))}
	q.Resources[0].Configs = append(q.Resources[0].Configs, second)
	c.want(q, nil, "resource_type=TENANT resource=acme name=action op=SET value=check-delete result=UNKNOWN",
		"resource_type=TENANT resource=acme name=action op=SET value=delete result=UNKNOWN")
}

func TestRemovedMembersAndFencedProducersAreChanges(t *testing.T) {
	c := connection{t: t}
	c.want(&kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("a")}, {MemberID: "b"}}},
		&kmsg.LeaveGroupResponse{Members: []kmsg.LeaveGroupResponseMember{
			{InstanceID: new("a")}, {MemberID: "b", ErrorCode: int16(errcode.UnknownMemberId)},
		}}, "group=g instance=a result=OK", "group=g member=b result=UNKNOWN_MEMBER_ID")
	c.want(&kmsg.InitProducerIDRequest{Version: 4, TransactionalID: new("t"), ProducerID: -1}, &kmsg.InitProducerIDResponse{ProducerID: 7},
		"transactional_id=t producer_id=7 result=OK")
	c.want(&kmsg.InitProducerIDRequest{Version: 4}, &kmsg.InitProducerIDResponse{})
}
