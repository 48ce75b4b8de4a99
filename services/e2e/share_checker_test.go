package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// The ways in which a queue can break its promises.
const (
	jobLost          = "lost"
	jobBeyondLimit   = "delivered beyond its limit"
	jobResurrected   = "delivered after it was settled"
	jobCountFell     = "delivery count fell behind a confirmed release"
	jobWronglyDead   = "dead letter without cause"
	jobStuck         = "held too long by a dead consumer"
	jobNeverProduced = "never produced"
)

// abandoned is the outcome of a delivery whose consumer died.
const abandoned kgo.AckStatus = 0

// shareDelivery is one delivery of a record. Times are since the start of the test.
type shareDelivery struct {
	count int32
	// asked is no later than when the fetch was sent.
	asked, received time.Duration
	outcome         kgo.AckStatus
	// confirmed is when the cluster confirmed the outcome; 0 if it did not.
	confirmed time.Duration
}

type deadLetter struct {
	count    int32
	rejected bool
	received time.Duration
}

// queuedJob is the history of one record.
type queuedJob struct {
	sent, produced bool
	deliveries     []shareDelivery
	letters        []deadLetter
}

func (j *queuedJob) had(outcome kgo.AckStatus) bool {
	return slices.ContainsFunc(j.deliveries, func(d shareDelivery) bool { return d.outcome == outcome })
}

// heldFor returns how long it took until an abandoned delivery was followed by another, or by a dead letter.
func (j *queuedJob) heldFor(d shareDelivery) time.Duration {
	var later []time.Duration
	for _, other := range j.deliveries {
		later = append(later, other.received-d.received)
	}
	for _, l := range j.letters {
		later = append(later, l.received-d.received)
	}
	later = slices.DeleteFunc(later, func(gap time.Duration) bool { return gap <= 0 })
	if d.outcome != abandoned || len(later) == 0 {
		return 0
	}
	return slices.Min(later)
}

// violations judges a record once the group has no lag.
func (j *queuedJob) violations(limit int32) []string {
	found := map[string]bool{jobNeverProduced: !j.sent, jobLost: j.produced && !j.had(kgo.AckAccept) && len(j.letters) == 0}
	note := func(violation string, is bool) { found[violation] = found[violation] || is }
	for _, d := range j.deliveries {
		note(jobBeyondLimit, d.count > limit)
		note(jobStuck, j.heldFor(d) > testkit.RecoveryTime)
		for _, before := range j.deliveries {
			if before.confirmed != 0 && before.confirmed < d.asked {
				note(jobResurrected, before.outcome != kgo.AckRelease)
				note(jobCountFell, before.outcome == kgo.AckRelease && d.count <= before.count)
			}
		}
	}
	for _, l := range j.letters {
		note(jobWronglyDead, l.rejected && !j.had(kgo.AckReject) || !l.rejected && l.count < limit)
	}
	maps.DeleteFunc(found, func(_ string, is bool) bool { return !is })
	return slices.Sorted(maps.Keys(found))
}

func TestShareCheckerFindsPlantedHistories(t *testing.T) {
	slots.Parallel(t)
	at := func(second time.Duration, count int32, outcome kgo.AckStatus) shareDelivery {
		return shareDelivery{count, second * time.Second, second * time.Second, outcome, second*time.Second + 1}
	}
	unconfirmed := func(outcome kgo.AckStatus) shareDelivery { return shareDelivery{count: 1, outcome: outcome} }
	for i, c := range []struct {
		deliveries []shareDelivery
		letters    []deadLetter
		want       string
	}{
		{[]shareDelivery{at(1, 1, kgo.AckRelease), at(2, 2, kgo.AckAccept)}, nil, ""},
		{[]shareDelivery{unconfirmed(kgo.AckAccept), at(2, 1, kgo.AckReject)}, []deadLetter{{count: 1, rejected: true}}, ""},
		{nil, nil, jobLost},
		{[]shareDelivery{unconfirmed(abandoned)}, nil, jobLost},
		{[]shareDelivery{at(1, 1, kgo.AckReject)}, nil, jobLost},
		{[]shareDelivery{at(1, 4, kgo.AckAccept)}, nil, jobBeyondLimit},
		{[]shareDelivery{at(1, 1, kgo.AckAccept), at(2, 2, kgo.AckAccept)}, nil, jobResurrected},
		{[]shareDelivery{at(1, 2, kgo.AckRelease), at(2, 2, kgo.AckAccept)}, nil, jobCountFell},
		{[]shareDelivery{at(1, 1, kgo.AckRelease)}, []deadLetter{{count: 1}}, jobWronglyDead},
		{[]shareDelivery{at(1, 1, kgo.AckAccept)}, []deadLetter{{count: 1, rejected: true}}, jobWronglyDead},
		{[]shareDelivery{unconfirmed(abandoned), at(3600, 2, kgo.AckAccept)}, nil, jobStuck},
	} {
		j := queuedJob{sent: true, produced: true, deliveries: c.deliveries, letters: c.letters}
		if got := fmt.Sprint(j.violations(3)); got != "["+c.want+"]" {
			t.Errorf("history %d: found %s, want [%s]", i, got, c.want)
		}
	}
}
