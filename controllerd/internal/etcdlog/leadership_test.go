package etcdlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/metalog/metalogtest"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestLeaderWithoutPeersStepsDown(t *testing.T) {
	members, _ := startThree(t)
	old := members[leaderOf(t, members)]
	awaitLeader(t, old, true)
	for _, m := range members {
		if m != old {
			m.etcd.Server.CutPeer(old.etcd.Server.MemberID())
			old.etcd.Server.CutPeer(m.etcd.Server.MemberID())
		}
	}
	awaitLeader(t, old, false)
}

func TestMemberWhoseStoreHangsLosesContact(t *testing.T) {
	members, _ := startThree(t)
	leader, _, _ := appendAsLeader(t, members, 0, 1)
	hung := members[(leader+1)%len(members)]
	wait.For(t, "contact", hung.InContact)
	func() {
		tx := hung.etcd.Server.Backend().BatchTx()
		tx.Lock()
		defer tx.Unlock()
		claim(t, members[leader])
		wait.For(t, "the loss of contact", func() bool { return !hung.InContact() })
	}()
	wait.For(t, "contact again", hung.InContact)
}

// etcd locks its list of members while it stores a change to it, so a disk that hangs can hold that lock too.
func TestMemberWhoseListOfMembersHangsLosesContact(t *testing.T) {
	t.Parallel()
	members, _ := startThree(t)
	leader, _, _ := appendAsLeader(t, members, 0, 1)
	hung := members[leader]
	list := hung.etcd.Server.Cluster().(sync.Locker)
	list.Lock()
	defer list.Unlock()
	hung.confirmed.Store(new(time.Time))
	answered := make(chan bool, 1)
	go func() { answered <- hung.InContact() }()
	wait.For(t, "InContact to return", func() bool { return len(answered) > 0 })
	wait.For(t, "the loss of contact", func() bool { return !hung.InContact() })
}

func TestHandOverGoesRound(t *testing.T) {
	members, _ := startThree(t)
	led := map[int]bool{}
	wait.For(t, "each voter to have led", func() bool {
		leader := leaderOf(t, members)
		led[leader] = true
		if err := members[leader].HandOver(t.Context()); err != nil {
			t.Log(err)
		}
		return len(led) == len(members)
	})
}

func TestALeavingLeaderPassesOverASilentVoter(t *testing.T) {
	members, _ := startThree(t)
	leader := members[leaderOf(t, members)]
	all, err := leader.members(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	own := slices.IndexFunc(all, func(e member) bool { return e.ID == uint64(leader.etcd.Server.MemberID()) })
	others := slices.DeleteFunc(slices.Clone(members), func(m *Member) bool { return m == leader })
	slices.SortFunc(others, func(a, b *Member) int { return cmp.Compare(a.etcd.Server.MemberID(), b.etcd.Server.MemberID()) })
	closeMember(t, others[0])
	ctx, cancel := context.WithCancel(t.Context())
	var removing sync.WaitGroup
	defer removing.Wait()
	defer cancel()
	removing.Go(func() { _ = leader.RemoveVoter(ctx, all[own].who.ID, all[own].who.DirectoryID) }) // It would leave no quorum.
	awaitLeader(t, others[1], true)
}

func TestAFailedJoinNamesTheVoterThatDoesNotAnswer(t *testing.T) {
	members, _ := startThree(t)
	at := leaderOf(t, members)
	silent := members[(at+1)%len(members)]
	name := silent.etcd.Config().Name
	closeMember(t, silent)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond) // etcd would refuse for ever.
	defer cancel()
	err := members[at].AddVoter(ctx, metalog.NewVoter{ID: 9, Address: "127.0.0.1:1"})
	if got := fmt.Sprint(err); !strings.Contains(got, "voter "+name+" at ") || strings.Count(got, "does not answer") != 1 {
		t.Errorf("got %v, want an error that names only %s", err, name)
	}
}

func TestExternalHandOver(t *testing.T) {
	address := startEtcd(t)
	first := connect(t, address, "/x", 1)
	leads(t, first)
	claim(t, first)
	second := connect(t, address, "/x", 2)
	wait.For(t, "contact", second.InContact)
	if err := first.HandOver(t.Context()); err != nil {
		t.Fatal(err)
	}
	leads(t, second)
	claim(t, second)
	wait.For(t, "the first to resign", func() bool { return !first.wantsToLead() })

	_ = second.client.Close() // Nothing reaches etcd from now on.
	wait.For(t, "the second to resign without etcd", func() bool { return !second.wantsToLead() })
}

func (e *External) wantsToLead() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.leads
}

// The watch reports a claim before the claimant has found the end of the log.
func TestExternalClaimantKeepsTheLead(t *testing.T) {
	address := startEtcd(t)
	first := connect(t, address, "/x", 1)
	term := claim(t, first)
	for i := range int64(100) {
		if err := term.Append(t.Context(), metalogtest.Batch(term, i, 1)); err != nil {
			t.Fatal(err)
		}
	}
	closeExternal(t, first)
	second := connect(t, address, "/x", 2)
	leads(t, second)
	claim(t, second)
	if len(second.Leadership()) > 0 {
		t.Error("got a change of the leadership during its own claim, which would cancel that; want none")
	}
}
