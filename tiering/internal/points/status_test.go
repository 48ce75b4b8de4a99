package points

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// drill is the writer of a restored cluster that is not confirmed. The original cluster has written its last point when the drill
// begins, and their interval is a minute.
type drill struct {
	*Writer
	t     *testing.T
	store *storetest.Bucket
}

func newDrill(t *testing.T) drill {
	now := ID(time.Now().UnixMilli())
	e, store := envOf(t,
		configRecord(metadata.ResourceRecovery, recovery.ClusterResource, recovery.StageKey, string(recovery.Unconfirmed)),
		configRecord(metadata.ResourceRecovery, recovery.ClusterResource, recovery.ValueKey, fmt.Sprintf(`{"point":%d}`, now)))
	e.Bucket.add(t, Point{ID: now})
	d := drill{NewWriter(e, fixedClaims{}, nil), t, store}
	d.watch(0)
	return d
}

// watch lets some minutes pass, and reads the bucket before the first and after each.
func (d drill) watch(minutes int) {
	for minute := 0; minute <= minutes; minute++ {
		if minute > 0 {
			time.Sleep(time.Minute)
		}
		err := d.prepare(d.t.Context())
		if d.store.Deny == nil && !errors.Is(err, errUnconfirmed) {
			d.t.Fatalf("got %v, want %v", err, errUnconfirmed)
		}
	}
}

// A confirmation takes the bucket from the original cluster, so it needs three intervals in which the drill has seen it write nothing.
func TestTheOriginalIsSilentOnlyWhileADrillSeesTheBucket(t *testing.T) {
	refuse := func(string, string) bool { return true }
	for name, c := range map[string]struct {
		play     func(drill)
		isSilent bool
	}{
		"between two points":    {play: func(d drill) { d.watch(2) }},
		"after three intervals": {play: func(d drill) { d.watch(4) }, isSilent: true},
		"while the store is away": {play: func(d drill) {
			d.store.Deny = refuse
			d.watch(10)
		}},
		"just after an outage": {play: func(d drill) {
			d.store.Deny = refuse
			d.watch(10)
			d.store.Deny = nil
			d.watch(1)
		}},
		"three intervals after an outage": {isSilent: true, play: func(d drill) {
			d.store.Deny = refuse
			d.watch(10)
			d.store.Deny = nil
			d.watch(4)
		}},
		"just after the store has hung": {play: func(d drill) {
			hang := 10 * time.Minute
			d.store.Deny = func(string, string) bool {
				time.Sleep(hang)
				hang = 0
				return false
			}
			d.watch(1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDrill(t)
				c.play(d)
				if state := d.State(); state.IsOld(state.SilenceSeconds) != c.isSilent {
					t.Errorf("got a silence of %v s, want silent %v", state.SilenceSeconds, c.isSilent)
				}
			})
		})
	}
}

// The damaged mark may be that of a purge which the drill would undo.
func TestADamagedMarkOutdatesADrill(t *testing.T) {
	d := newDrill(t)
	if got := d.State().Outdated; got != "" {
		t.Fatalf("got %q before the damage, want nothing", got)
	}
	key := fmt.Sprint(d.Bucket.root(), purgesFolder, time.Now().UnixMilli(), ".0")
	d.store.Set(key, "no mark")
	d.watch(0)
	if got := d.State().Outdated; !strings.Contains(got, key) {
		t.Errorf("got %q, want the name %s", got, key)
	}
}
