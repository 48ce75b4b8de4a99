package handler

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestTheLongestInstanceIDGivesAMemberIDThatCanBeStored(t *testing.T) {
	c := newCluster(t)
	req := joinRequest("g", "")
	req.InstanceID = new(strings.Repeat("i", math.MaxInt16))
	joined := send[*kmsg.JoinGroupResponse](c, 9, req)
	c.code("the join", joined.ErrorCode, errcode.None)
	synced := send[*kmsg.SyncGroupResponse](c, 5, syncRequest("g", joined.MemberID, joined.Generation, "assigned"))
	c.code("the sync", synced.ErrorCode, errcode.None)
}
