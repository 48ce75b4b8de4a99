package group

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const tenantGroup = "_t4k3x9q-g"

// accounts are those of one tenant.
type accounts struct{ used, limits tenant.Amounts }

func (a *accounts) Add(_ tenant.Prefix, l tenant.Limit, n int64) { a.used[l] += n }
func (*accounts) IsCrowded(tenant.Prefix, tenant.Limit) bool     { return false }
func (*accounts) CheckMarkers(tenant.Prefix) error               { return nil }

func (a *accounts) Check(_ tenant.Prefix, l tenant.Limit, n int64) error {
	if a.limits[l] > 0 && a.used[l]+n > a.limits[l] {
		return errcode.PolicyViolation.Errorf("%s", l.Key())
	}
	return nil
}

// account has an empty machine charge a tenant.
func (w *world) account(limits tenant.Amounts) *accounts {
	a := &accounts{limits: limits}
	w.m.config.Budget = budget.Book{Accounts: a}
	w.m.offsets = offsets.NewTable(w.m.config.Budget)
	return a
}

// recount is what the tenant should be charged while no transaction is open.
func (w *world) recount() (want tenant.Amounts) {
	c := chargeOf(w.m.find(tenantGroup))
	want[tenant.GroupMembers] = c.members
	want[tenant.GroupBytes] = c.bytes
	want[tenant.SharePartitions] = c.sharePartitions
	for k, v := range w.m.offsets.AllNewest(tenantGroup) {
		want[tenant.Offsets]++
		want[tenant.OffsetBytes] += offsets.Bytes(tenantGroup, k, v)
	}
	return want
}

func (w *world) wantEverythingBack(a *accounts) {
	w.T.Helper()
	w.After(3 * time.Hour)
	if a.used != (tenant.Amounts{}) {
		w.T.Errorf("after everything has expired: got the usage %v, want none", a.used)
	}
}

func TestClassicMembersWithinTheTenantsLimits(t *testing.T) {
	w := newWorld(t)
	a := w.account(tenant.Amounts{tenant.GroupMembers: 2, tenant.GroupBytes: 20_000})
	first := w.client(tenantGroup).alone("a")
	join := func(id string, metadataBytes int, want errcode.Code) *kmsg.JoinGroupResponse {
		t.Helper()
		r := reply[*kmsg.JoinGroupResponse](w, w.Do(&Join{Request: &kmsg.JoinGroupRequest{
			Version: 9, Group: tenantGroup, MemberID: id, ProtocolType: "consumer", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, metadataBytes)}},
		}}))
		w.code("JoinGroup", r.ErrorCode, want)
		return r
	}
	join("", 30_000, errcode.PolicyViolation)
	pending := join("", 10, errcode.MemberIdRequired).MemberID
	join("", 10, errcode.PolicyViolation) // An id that was handed out counts as a member.
	join(pending, 30_000, errcode.PolicyViolation)
	join(first.id, 30_000, errcode.PolicyViolation)

	a.limits[tenant.GroupBytes] = 1
	first.generation = join(first.id, 1000, errcode.None).Generation
	refused := first.sendSync(map[string]string{first.id: strings.Repeat("x", 30_000)})
	w.code("SyncGroup with a large assignment", reply[*kmsg.SyncGroupResponse](w, refused).ErrorCode, errcode.PolicyViolation)
	first.generation = join(first.id, 1000, errcode.None).Generation
	first.sendSync(map[string]string{first.id: "ordinary"})
	first.synced("ordinary")
	w.wantEverythingBack(a)
}

func TestModernMembersWithinTheTenantsLimits(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	for name, join := range map[string]func(w *world, id string, rack *string) Command{
		"consumer": func(w *world, id string, rack *string) Command {
			req := w.modern(tenantGroup, id, "t").request()
			req.RackID = rack
			return &ConsumerHeartbeat{Request: req}
		},
		"share": func(_ *world, id string, rack *string) Command {
			hb := shareBeat(id, 0, "missing")
			hb.Request.GroupID = tenantGroup
			hb.Request.RackID = rack
			return hb
		},
		"streams": func(w *world, id string, rack *string) Command {
			return w.thread(id).command(func(req *streamsRequest) {
				req.Group = tenantGroup
				if rack != nil {
					req.Topology.Subtopologies[0].SubtopologyID = *rack
					req.RackID = nil
					req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "k", Value: *rack}}
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := streamsWorld(t)
			a := w.account(tenant.Amounts{tenant.GroupMembers: 2, tenant.GroupBytes: 20_000})
			w.refuses("a large first member", join(w, "a", &long), errcode.PolicyViolation)
			w.equal("groups after a refusal", len(w.m.groups), "0")
			w.refuses("the first member", join(w, "a", nil), errcode.None)
			w.refuses("the second member", join(w, "b", nil), errcode.None)
			w.refuses("the third member", join(w, "c", nil), errcode.PolicyViolation)
			a.limits = tenant.Amounts{tenant.GroupMembers: 1, tenant.GroupBytes: 1}
			w.refuses("a member that is there, above the limits", join(w, "a", nil), errcode.None)
			if a.used != w.recount() || a.used[tenant.GroupMembers] != 2 {
				t.Errorf("got the usage %v, want %v with 2 members", a.used, w.recount())
			}
			w.After(time.Minute)
			w.code("DeleteGroups", w.deleteCode(tenantGroup), errcode.None)
			w.wantEverythingBack(a)
		})
	}
}

func TestTaskOffsetsAreDroppedAtTheLimit(t *testing.T) {
	w := streamsWorld(t)
	a := w.account(tenant.Amounts{tenant.GroupBytes: 20_000})
	member := w.thread("a")
	for _, c := range []struct{ reported, kept int }{{10, 10}, {10_000, 10}} {
		w.code("heartbeat", int16(member.try(func(req *streamsRequest) {
			req.Group = tenantGroup
			req.TaskOffsets = make([]kmsg.TaskOffset, c.reported)
		})), errcode.None)
		if got := len(w.m.find(tenantGroup).(*streamsGroup).taskOffsets["a"]); got != c.kept {
			t.Errorf("after a report of %d: got %d task offsets, want %d", c.reported, got, c.kept)
		}
	}
	w.wantEverythingBack(a)
}

func TestSharePartitionsWithinTheTenantsLimit(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2, "u": 2})
	a := w.account(tenant.Amounts{tenant.SharePartitions: 3})
	beat := func(member string, topics ...string) *ShareHeartbeat {
		hb := shareBeat(member, 0, topics...)
		hb.Request.GroupID = tenantGroup
		return hb
	}
	w.complete(w.share(beat("a", "t"), "2:"), nil)
	w.refuses("another topic", beat("b", "u"), errcode.PolicyViolation)
	w.topics(map[string]int{"t": 4})
	w.refuses("a member of a topic that has outgrown the limit", beat("b", "t"), errcode.None)
	w.equal("share-partitions", a.used[tenant.SharePartitions], "2")
}

func TestOffsetsWithinTheTenantsLimits(t *testing.T) {
	w := newWorld(t)
	a := w.account(tenant.Amounts{tenant.Offsets: 2, tenant.OffsetBytes: 3000})
	commit := func(metadataBytes int, want string, partitions ...int32) {
		t.Helper()
		c := &CommitOffsets{Group: tenantGroup, Generation: -1, RetentionMs: -1}
		for _, p := range partitions {
			o := txnCommit(0, 0, "", p, 1).Offsets[0]
			o.Metadata = strings.Repeat("x", metadataBytes)
			c.Offsets = append(c.Offsets, o)
		}
		var names []string
		for _, code := range reply[CommitReply](w, w.Do(c)).Codes {
			names = append(names, code.Name())
		}
		w.equal("codes", names, want)
	}
	commit(0, "[NONE NONE POLICY_VIOLATION]", 0, 1, 2)
	commit(2000, "[NONE POLICY_VIOLATION]", 0, 1)
	a.limits = tenant.Amounts{tenant.Offsets: 1, tenant.OffsetBytes: 1}
	commit(100, "[NONE NONE]", 0, 1)

	w.code("a transaction's commit of an existing offset", int16(w.verified(txnCommit(7, 0, tenantGroup, 0, 5)).Codes[0]), errcode.None)
	w.code("the same again", int16(w.verified(txnCommit(7, 0, tenantGroup, 0, 6)).Codes[0]), errcode.None)
	w.code("another transaction's", int16(w.verified(txnCommit(8, 0, tenantGroup, 0, 5)).Codes[0]), errcode.PolicyViolation)
	w.equal("offsets with a pending one", a.used[tenant.Offsets], "3")
	w.end(&EndTransaction{ProducerID: 7, Commit: true})
	w.wantEverythingBack(a)
}

func TestUnverifiedProducersLeaveNothingBehind(t *testing.T) {
	w := newWorld(t)
	for id := range int64(100) {
		w.Do(txnCommit(id, 0, "g", 0, 5))
	}
	w.equal("producers", len(w.m.producers), "0")
}
