package lifetime

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// excuse is a case in which the model accepts a difference, or judges less than usual. Each is counted, so that none can quietly
// become the rule.
type excuse string

const (
	excuseSkipped = excuse("a step did not fit the moment")

	excuseNothingOwed  = excuse("a read was owed no record")
	excuseRepeat       = excuse("a record with acks=1 was read at another offset")
	excuseGap          = excuse("a record was missing in a gap of an archive")
	excuseHistory      = excuse("a record was missing from before a link's start")
	excuseSlowRead     = excuse("a read began again after delete.retention.ms")
	excuseSharedEnd    = excuse("a shared end was not judged because of a fault or an election")
	excuseRedelivery   = excuse("a group got a record again, after a failover or before it was acknowledged")
	excuseForgotten    = excuse("a producer was forgotten after its open records had expired")
	excuseOpenRemoval  = excuse("removals were not demanded behind an open transaction")
	excuseUpload       = excuse("uploads were not demanded behind an open transaction, or while copying was off")
	excuseOwnRetention = excuse("removals were not demanded of an archive")
	excuseMemberFailed = excuse("a member of the pipeline restarted after an error")

	excuseRuined    = excuse("a topic lost its only copy of some records")
	excuseSweep     = excuse("fsck needed a sweep after a fault")
	excuseStray     = excuse("a replica that was moved away while its topic id was damaged had to be deleted by hand")
	excuseFinding   = excuse("diagnose reported the aftermath of a fault or a refusal")
	excuseLate      = excuse("a restore lost a record from after its point")
	excuseNotAtomic = excuse("the last recovery point was not atomic")

	excuseOpenInArchive = excuse("a transaction that may have expired at an archive's source was aborted before a restore")

	excuseStranded        = excuse("a failover left a record behind")
	excuseConfigs         = excuse("a topic's configs had not followed before a switch")
	excuseSaved           = excuse("a reversal saved history or an expired transaction's record")
	excuseUnsaved         = excuse("a stranded record may have expired before the reversal")
	excuseValues          = excuse("two sites that may start at different offsets had different keys")
	excuseVerifyCompacted = excuse("verify found what compaction had removed on one side")
	excuseVerifyOlder     = excuse("verify found that a mirror's own retention was ahead")
	excuseArchiveResync   = excuse("an archive was resynced after its source had outrun it")
	excuseProtectedResync = excuse("a protected mirror was resynced after its source had outrun it")
	excuseStartResync     = excuse("a mirror was copied again because its source had records that were allowed to go")
	excuseTombstoneResync = excuse("an archive was copied again after missing a tombstone")
	excuseSchemasResync   = excuse("the registry's mirror was resynced after one site had missed a purge")
	excuseSchemaMissing   = excuse("a gateway lacked an id that was purged or left behind")
)

// tally counts excuses. It is safe for concurrent use.
type tally struct {
	// total, if set, counts them too.
	total *tally

	mu     sync.Mutex
	counts map[excuse]int
}

func newTally(total *tally) *tally { return &tally{total: total, counts: map[excuse]int{}} }

func (t *tally) add(e excuse) {
	if t.total != nil {
		t.total.add(e)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[e]++
}

func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.counts) == 0 {
		return " none"
	}
	var text strings.Builder
	for _, e := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&text, "\n%6d  %s", t.counts[e], e)
	}
	return text.String()
}
