package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestAStaticMemberReturnsAtItsTenantsLimit(t *testing.T) {
	w := newWorld(t)
	w.account(tenant.Amounts{tenant.GroupMembers: 1})
	w.client(tenantGroup).static("a").alone("x")
	restarted := w.client(tenantGroup).static("a")
	restarted.sendJoin()
	restarted.joined()
}

func TestAMemberGrowsOnlyToAnOrdinarySizeAtItsTenantsLimit(t *testing.T) {
	w := newWorld(t)
	a := w.account(tenant.Amounts{})
	withRack := func(bytes int) Command {
		req := w.modern(tenantGroup, "a", "t").request()
		req.RackID = new(strings.Repeat("x", bytes))
		return &ConsumerHeartbeat{Request: req}
	}
	w.refuses("the join", withRack(1), errcode.None)
	a.limits[tenant.GroupBytes] = 1
	w.refuses("an ordinary size", withRack(ordinaryMemberBytes/4), errcode.None)
	w.refuses("a larger size", withRack(2*ordinaryMemberBytes), errcode.PolicyViolation)
}

func TestAnOffsetGrowsToAnOrdinarySizeAtItsTenantsLimit(t *testing.T) {
	w := newWorld(t)
	a := w.account(tenant.Amounts{})
	commit := txnCommit(7, 0, tenantGroup, 0, 5)
	w.commitOutside(tenantGroup, "t", 0, 1)
	a.limits[tenant.OffsetBytes] = 1
	commit.Offsets[0].Metadata = strings.Repeat("x", ordinaryOffsetMetadataBytes)
	w.code("a commit", int16(w.verified(commit).Codes[0]), errcode.None)
}

func TestTheIDOfANewGroupCountsForItsTenant(t *testing.T) {
	w := newWorld(t)
	w.account(tenant.Amounts{tenant.GroupBytes: 20_000})
	join := w.client(tenantGroup + strings.Repeat("x", 30_000)).static("a").sendJoin()
	w.code("JoinGroup", reply[*kmsg.JoinGroupResponse](w, join).ErrorCode, errcode.PolicyViolation)
}
