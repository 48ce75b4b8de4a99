package etcdlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// membershipPause is the delay before retrying a step of a membership change.
	membershipPause = 200 * time.Millisecond
	// withdrawTimeout bounds the removal of a member that did not become a voter.
	withdrawTimeout = 5 * time.Second
)

// identity maps an etcd member to a controller. etcd's member id is a hash, and a member has no name before its first start.
type identity struct {
	ID          int32     `json:"id"`
	DirectoryID uuid.UUID `json:"directory_id"`
}

func (s *store) identityKey(member uint64) string {
	return fmt.Sprintf("%svoters/%016x", s.prefix, member)
}

// announce stores this member's identity and address as soon as there is a quorum.
func (m *Member) announce(running context.Context, self identity, ownURL string) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
		err := m.putIdentity(ctx, uint64(m.etcd.Server.MemberID()), self)
		if err == nil {
			err = m.updateAddress(ctx, ownURL)
		}
		cancel()
		if err == nil || lifecycle.Sleep(running, membershipPause) != nil {
			return
		}
	}
}

// updateAddress replaces the peer URL that the quorum has on record for this member.
func (m *Member) updateAddress(ctx context.Context, ownURL string) error {
	own := m.etcd.Server.Cluster().Member(m.etcd.Server.MemberID())
	if m.portless || own == nil || len(own.PeerURLs) == 1 && own.PeerURLs[0] == ownURL {
		return nil
	}
	_, err := m.client.MemberUpdate(ctx, uint64(own.ID), []string{ownURL})
	return err
}

func (s *store) putIdentity(ctx context.Context, member uint64, who identity) error {
	value, err := json.Marshal(who)
	if err != nil {
		return err
	}
	key := s.identityKey(member)
	_, err = s.client.Txn(ctx).If(clientv3.Compare(clientv3.Value(key), "=", string(value))).Else(clientv3.OpPut(key, string(value))).Commit()
	return err
}

// member is an etcd member with its identity, if known.
type member struct {
	*etcdserverpb.Member
	who   identity
	known bool
}

// members returns all members, including learners.
func (m *Member) members(ctx context.Context) ([]member, error) {
	resp, err := m.client.Get(ctx, m.key("voters/"), append([]clientv3.OpOption{clientv3.WithPrefix()}, m.read...)...)
	if err != nil {
		return nil, fmt.Errorf("list the voters: %w", err)
	}
	identities := map[string]identity{}
	for _, kv := range resp.Kvs {
		var who identity
		if err := json.Unmarshal(kv.Value, &who); err != nil {
			return nil, fmt.Errorf("%w: voter: %w", metalog.ErrCorrupt, err)
		}
		identities[string(kv.Key)] = who
	}
	var list []member
	for _, e := range m.etcd.Server.Cluster().Members() {
		next := member{Member: &etcdserverpb.Member{ID: uint64(e.ID), Name: e.Name, PeerURLs: e.PeerURLs, IsLearner: e.IsLearner}}
		next.who, next.known = identities[m.identityKey(next.ID)]
		if !next.known {
			if _, err := fmt.Sscanf(e.Name, "controller-%d", &next.who.ID); err == nil {
				next.known = true
			}
		}
		list = append(list, next)
	}
	return list, nil
}

// Voters returns the members of the quorum.
func (m *Member) Voters(ctx context.Context) ([]metalog.Voter, error) {
	all, err := m.members(ctx)
	if err != nil {
		return nil, err
	}
	leader := uint64(m.etcd.Server.Leader())
	var voters []metalog.Voter
	for _, e := range all {
		if e.known && !e.IsLearner {
			voters = append(voters, metalog.Voter{ID: e.who.ID, DirectoryID: e.who.DirectoryID, Leader: e.ID == leader})
		}
	}
	slices.SortFunc(voters, func(a, b metalog.Voter) int { return cmp.Compare(a.ID, b.ID) })
	return voters, nil
}

// Members returns the member list that a joining controller needs to start its etcd. It returns nil while that controller has not been
// admitted.
func (m *Member) Members(ctx context.Context, id int32, directoryID uuid.UUID) ([]metalog.Member, error) {
	all, err := m.members(ctx)
	if err != nil {
		return nil, err
	}
	admitted := false
	var list []metalog.Member
	for _, e := range all {
		name := e.Name
		if e.known && e.who.ID == id && e.who.DirectoryID == directoryID {
			admitted = true
			name = memberName(id)
		}
		if name == "" {
			name = fmt.Sprintf("member-%x", e.ID)
		}
		for _, u := range e.PeerURLs {
			list = append(list, metalog.Member{Name: name, Address: strings.TrimPrefix(u, "http://")})
		}
	}
	if !admitted {
		return nil, nil
	}
	return list, nil
}

// AddVoter adds a controller as a learner and promotes it to voter once it has caught up.
func (m *Member) AddVoter(ctx context.Context, v metalog.NewVoter) error {
	if m.portless {
		return fmt.Errorf("%w: this controller has no address for other voters; set controller.quorum.voters", metalog.ErrStaticVoters)
	}
	var added *clientv3.MemberAddResponse
	err := m.persist(ctx, func() (err error) {
		// A change soon after another is refused until all members have been seen for a while.
		added, err = m.client.MemberAddAsLearner(ctx, []string{peerURL(v.Address)})
		return err
	})
	if err != nil {
		return errors.Join(fmt.Errorf("admit controller %d: %w", v.ID, err), m.silentVoters(context.WithoutCancel(ctx)))
	}
	id := added.Member.ID
	err = m.putIdentity(ctx, id, identity{v.ID, v.DirectoryID})
	if err == nil {
		err = m.persist(ctx, func() error {
			_, err := m.client.MemberPromote(ctx, id)
			return err
		})
	}
	if err == nil {
		m.logger.Info("a controller has become a voter", "controller", v.ID, "directory", v.DirectoryID.String())
		return nil
	}
	withdraw, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	err = fmt.Errorf("controller %d did not become a voter; check that it and the voters reach each other, the new one at %s: %w", v.ID, v.Address, err)
	return errors.Join(err, m.removeMember(withdraw, id))
}

// persist retries a membership change after transient errors.
func (m *Member) persist(ctx context.Context, change func() error) error {
	for {
		err := change()
		if err == nil || errors.Is(err, rpctypes.ErrPeerURLExist) || errors.Is(err, rpctypes.ErrMemberExist) || errors.Is(err, rpctypes.ErrMemberNotFound) {
			return err
		}
		if lifecycle.Sleep(ctx, membershipPause) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

func (m *Member) removeMember(ctx context.Context, id uint64) error {
	_, err := m.client.MemberRemove(ctx, id)
	if id == uint64(m.etcd.Server.MemberID()) && m.isGone() {
		return nil // This member was the one removed, which stops it.
	}
	if err != nil && !errors.Is(err, rpctypes.ErrMemberNotFound) {
		return err
	}
	if _, err := m.client.Delete(ctx, m.identityKey(id)); err != nil {
		m.logger.Info("cannot delete the identity of a removed voter", "error", err) // No later member has its id.
	}
	return nil
}

// isGone reports whether this member was removed. Often it never receives the change: its next message is rejected, and its server
// stops.
func (m *Member) isGone() bool {
	select {
	case <-m.etcd.Server.StopNotify():
		return true
	default:
		return m.etcd.Server.Cluster().Member(m.etcd.Server.MemberID()) == nil
	}
}

// RemoveVoter removes a voter from the quorum. A leader transfers leadership first, so that the others need not detect its
// absence.
func (m *Member) RemoveVoter(ctx context.Context, id int32, directoryID uuid.UUID) error {
	all, err := m.members(ctx)
	if err != nil {
		return err
	}
	at := -1
	hasOthers := false
	for i, e := range all {
		switch {
		case !e.known || e.IsLearner:
		case e.who.ID == id && e.who.DirectoryID == directoryID:
			at = i
		default:
			hasOthers = true
		}
	}
	switch {
	case at < 0:
		return metalog.ErrNoVoter
	case !hasOthers:
		return fmt.Errorf("%w: controller %d is the only voter", metalog.ErrStaticVoters, id)
	}
	if gone := all[at].ID; gone == uint64(m.etcd.Server.Leader()) && gone == uint64(m.etcd.Server.MemberID()) {
		if err := m.HandOver(ctx); err != nil {
			m.logger.Warn("cannot transfer leadership before leaving the quorum", "error", err)
		}
	}
	return m.persist(ctx, func() error { return m.removeMember(ctx, all[at].ID) })
}

// isOnlyVoter reports whether there is nobody to hand over to.
func (m *Member) isOnlyVoter() bool {
	voters := 0
	for _, e := range m.etcd.Server.Cluster().Members() {
		if !e.IsLearner {
			voters++
		}
	}
	return voters <= 1
}
