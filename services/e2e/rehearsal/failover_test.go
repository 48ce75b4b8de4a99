package rehearsal

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
)

const (
	failoverName = "failover"
	recoveryPage = "docs/tasks/disaster-recovery.md"
)

// setUpStandby gives the bank's users their passwords there, because those of the operator's users do not follow.
func (r *deployed) setUpStandby(t testing.TB) {
	r.shell(t, manual(t, recoveryPage, "Set up the standby")...)
	for _, l := range []login{r.bank.admin, r.bank.app} {
		r.shell(t, fmt.Sprintf("echo %s | chancery users set %s --context west", password, l.user))
	}
	r.site.For(t).Await("chancery links describe east --context west >link.txt; ! grep 'password of' link.txt", "")
}

// playFailover follows the guide to the standby and back. It begins and ends with applications whose results have settled.
func (r *deployed) playFailover() (passed bool) {
	var point time.Time
	if !r.step("the primary loses its power, and the tenants fail over", func(t testing.TB) { point = r.failOver(t) }) {
		return false
	}
	r.restartApplications(afterFailover, point)
	if !r.step("the old primary returns, and becomes a mirror", r.reverse) {
		return false
	}
	r.judge(exact + afterFailover)
	r.check("tenants and ACLs hold"+afterFailover, r.checkIsolation)

	r.feedApplications()
	commands := manual(r.t, recoveryPage, "Return")
	returned := r.step("the tenants return", func(t testing.TB) {
		r.shell(t, commands[0])
		r.killApplications()
		r.sendTenantsTo(t, east)
		r.shell(t, commands[1])
	})
	if !returned {
		return false
	}
	r.restartApplications(afterReturn, time.Now())
	passed = r.step("the standby is one again", func(t testing.TB) { r.shell(t, commands[2:]...) })
	r.judgeAll(afterReturn)
	return passed
}

// failOver returns a time up to which the standby has all records.
//
// A failover loses the end of each partition by itself, which can split a transaction, or part a result from its offset. So only the
// archive writes meanwhile. Its mirror is held back, so that it surely loses records, which the reversal must drop.
func (r *deployed) failOver(t testing.TB) (point time.Time) {
	a, archiveRuns := running[*archive](r.rehearsal)
	if archiveRuns {
		a.feed(t)
	}
	point = time.Now()
	together(t, []tenant{r.shop, r.bank, r.media}, func(t testing.TB, owner tenant) { awaitCopy(t, owner.admin) })
	if archiveRuns {
		r.shell(t, fmt.Sprintf("chancery mirrors pause @%s/%s --context west", r.media.name, archiveTopic))
		for range 3 { // The first reports may count records from before the pause.
			a.writing.awaitMore(t, a.writer.ended)
		}
	}
	r.stopAll(t)
	r.killApplications()
	r.shell(t, manual(t, recoveryPage, "Fail over")...)
	r.sendTenantsTo(t, west)
	return point
}

// awaitCopy waits until the standby has the records that a tenant has now, and the offsets of its groups.
func awaitCopy(t testing.TB, admin login) {
	primary := kadm.NewClient(admin.client(t))
	defer primary.Close()
	standby := kadm.NewClient(admin.at(west + initTenantPort).client(t))
	defer standby.Close()
	ends, err := primary.ListEndOffsets(t.Context())
	testkit.Must(t, errors.Join(err, ends.Error()))
	groups, err := primary.ListGroupsByType(t.Context(), []string{"classic", "consumer"})
	testkit.Must(t, err)
	await(t, "the standby's copy for "+admin.user, func() error {
		copied, err := standby.ListEndOffsets(t.Context())
		behind := []error{err, compareCopy("the end", ends.Offsets(), copied.Offsets())}
		for _, group := range groups.Groups() {
			want, wantErr := primary.FetchOffsets(t.Context(), group)
			got, gotErr := standby.FetchOffsets(t.Context(), group)
			behind = append(behind, wantErr, gotErr, compareCopy("the offset of "+group, want.Offsets(), got.Offsets()))
		}
		return errors.Join(behind...)
	})
}

func compareCopy(what string, primary, standby kadm.Offsets) error {
	var d differences
	primary.Each(func(want kadm.Offset) {
		if got, exists := standby.Lookup(want.Topic, want.Partition); !exists || got.At < want.At {
			d.add("%s in %s-%d is %d, want at least %d", what, want.Topic, want.Partition, got.At, want.At)
		}
	})
	return d.err()
}

func (r *deployed) reverse(t testing.TB) {
	for _, host := range r.eastHosts() {
		r.site.For(t).Boot(host)
	}
	r.shell(t, manual(t, jobsPage, "Reboot a machine")...)
	r.shell(t, manual(t, recoveryPage, "Make the old primary a mirror")...)
	if _, runs := running[*archive](r.rehearsal); runs && !strings.Contains(r.site.For(t).Read("surplus.jsonl"), archiveTopic) {
		t.Fatal("the reversal has saved none of the records that the archive has lost")
	}
}
