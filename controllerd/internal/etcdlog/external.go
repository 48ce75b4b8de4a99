package etcdlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// beatInterval is the active controller's heartbeat period. A standby that sees no heartbeat for silenceLimit claims the log.
	beatInterval = 400 * time.Millisecond
	silenceLimit = 2 * time.Second
	dialTimeout  = 5 * time.Second
	rewatchPause = 200 * time.Millisecond
	// resignation is the value of the last heartbeat of a controller that gives up its claim. Other heartbeats are empty.
	resignation = "bye"
	// yieldTime is how long a controller that has handed over lets the others claim first.
	yieldTime = time.Minute
)

// ExternalConfig describes an external etcd.
type ExternalConfig struct {
	ID        int32
	Endpoints []string
	// Prefix is prepended to all keys.
	Prefix string
	// CompactionInterval is how often etcd's history is compacted; 0 leaves that, and a full etcd, to its operator.
	CompactionInterval time.Duration
	Username, Password string
	TLS                tlsconfig.Settings
	Logger             *slog.Logger
}

// External is the metadata log in an external etcd; it is a metalog.Log.
//
// That etcd elects no controller. The active one writes heartbeats, and a standby that misses them claims the log. The claim
// arbitrates between rivals, so heartbeats affect only timing, never safety.
type External struct {
	store
	// login is nil without a user.
	login      *clientv3.Client
	logger     *slog.Logger
	leadership chan bool
	failed     chan error
	cancel     context.CancelFunc
	loops      sync.WaitGroup

	mu sync.Mutex
	// seen is the time of the active controller's last heartbeat, or of our start.
	seen time.Time
	// contact is the time of etcd's last response.
	contact time.Time
	// own is this controller's claim while it holds the log, and otherwise nil.
	own *term
	// renewed is when this controller began its last successful heartbeat, and yielded is when it last called HandOver.
	renewed, yielded time.Time
	// claimed is the epoch of the last known claim; released means that its holder has resigned.
	claimed  int32
	released bool
	// leads is the last value that was sent to leadership.
	leads bool
	// claiming is set while Claim runs, and keeps leads from changing. The watch can report our new claim before Claim has stored it in own,
	// and it would then look like a rival's.
	claiming bool
	// revision is etcd's revision at the last poll, beatRevision that of the last heartbeat seen by a poll.
	revision, beatRevision int64
	// beats is how many heartbeats all controllers had written at the last poll.
	beats int64
}

var _ metalog.Log = (*External)(nil)

// Connect connects to an external etcd. It waits only for a login, at most dialTimeout.
func Connect(c ExternalConfig) (*External, error) {
	client, login, err := c.dial()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	e := &External{
		store:      store{client: client, prefix: c.Prefix + "/", id: c.ID},
		login:      login,
		logger:     c.Logger,
		leadership: make(chan bool, 1),
		failed:     make(chan error, 1),
		cancel:     cancel,
		seen:       time.Now(),
	}
	e.fail = func(err error) {
		select {
		case e.failed <- err:
		default:
		}
	}
	if c.CompactionInterval > 0 {
		e.reclaim = e.makeRoom
		e.loops.Go(func() { e.compactEvery(ctx, c.CompactionInterval) })
	}
	e.leadership <- false
	e.loops.Go(func() { e.listen(ctx) })
	e.loops.Go(func() { e.pollAndBeat(ctx) })
	e.loops.Go(func() { // The other loops block while etcd is silent, so this one notices the timeouts.
		for lifecycle.Sleep(ctx, leadershipPoll) == nil {
			e.updateLeadership(time.Now())
		}
	})
	return e, nil
}

// Claim makes this controller the active one, and begins its heartbeats.
func (e *External) Claim(ctx context.Context, address string) (metalog.Term, error) {
	e.mu.Lock()
	e.claiming = true
	e.mu.Unlock()
	t, err := e.store.Claim(ctx, address)
	err = e.endClaim(t, err)
	if err != nil {
		e.updateLeadership(time.Now()) // Before the controller decides whether to try again.
		return nil, err
	}
	if err := e.beat(ctx, ""); err != nil {
		return nil, fmt.Errorf("write the first heartbeat: %w", err)
	}
	return t, nil
}

// endClaim records the outcome of a claim. It returns ErrFenced if a rival's later claim has been seen already.
func (e *External) endClaim(claimed metalog.Term, err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.claiming = false
	if err != nil {
		return err
	}
	if claimed.Epoch() < e.claimed {
		return metalog.ErrFenced
	}
	e.own = claimed.(*term)
	e.claimed = claimed.Epoch()
	e.released = false
	e.seen = time.Now()
	e.contact = time.Now()
	e.renewed = time.Now()
	return nil
}

// beat writes a heartbeat, unless the claim is not ours any more.
func (e *External) beat(ctx context.Context, value string) error {
	e.mu.Lock()
	t := e.own
	e.mu.Unlock()
	if t == nil {
		return nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	resp, err := e.client.Txn(ctx).If(t.claimed()).Then(clientv3.OpPut(e.beatKey(), value)).Commit()
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.contact = time.Now()
	switch {
	case e.own != t: // The claim was lost or replaced during the write.
	case !resp.Succeeded || value == resignation:
		e.own = nil
	default:
		e.renewed = began
	}
	return nil
}

// HandOver resigns. This controller claims the log again only if no other does.
func (e *External) HandOver(ctx context.Context) error {
	e.mu.Lock()
	e.yielded = time.Now()
	e.mu.Unlock()
	return e.beat(ctx, resignation)
}

// pollAndBeat polls etcd, and writes heartbeats while this controller has the claim.
func (e *External) pollAndBeat(ctx context.Context) {
	ticker := time.NewTicker(beatInterval)
	defer ticker.Stop()
	for {
		e.poll(ctx)
		err := e.beat(ctx, "")
		if errors.Is(err, rpctypes.ErrNoSpace) && e.reclaim != nil {
			err = e.reclaimSpace(ctx)
		}
		if err != nil && ctx.Err() == nil {
			e.logger.Warn("cannot write the active controller's heartbeat to etcd", "error", err)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// poll reads the claim and the heartbeat. Unlike the watch it proves that etcd is live, and notices if etcd went back in time.
func (e *External) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit/2)
	defer cancel()
	resp, err := e.client.Get(ctx, e.activeKey(), clientv3.WithRange(e.beatKey()+"\x00"))
	if err != nil {
		return // InContact reports it.
	}
	var beats int64
	for _, kv := range resp.Kvs {
		if string(kv.Key) == e.activeKey() {
			e.onClaim(kv.Value)
			continue
		}
		beats = kv.Version
		if kv.ModRevision > max(e.beatRevision, resp.Kvs[0].ModRevision) {
			e.beatRevision = kv.ModRevision
			e.onContact(func() { e.seen = time.Now() })
		}
	}
	e.onContact(func() {
		switch {
		// One etcd member's revision may be ahead of what another has applied, but every later linearizable read waits for that revision. So
		// only a restore makes it fall.
		case resp.Header.Revision < e.revision:
			e.fail(fmt.Errorf("%w: its revision fell from %d to %d", errRestored, e.revision, resp.Header.Revision))
		// After a restore, the writes of etcd's other users, or the restore itself, may have raised the revision again. They do not raise
		// the number of heartbeats, which is the version of the heartbeat's key.
		case beats < e.beats:
			e.fail(fmt.Errorf("%w: it has %d of %d heartbeats", errRestored, beats, e.beats))
		}
		e.revision = resp.Header.Revision
		e.beats = beats
	})
}

// onHeartbeat records a heartbeat or a resignation.
func (e *External) onHeartbeat(value []byte) {
	e.onContact(func() {
		e.seen = time.Now()
		e.released = string(value) == resignation
	})
}

// updateLeadership publishes a change in whether this controller should lead.
func (e *External) updateLeadership(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	isVacant := e.claimed == 0 || e.released || now.Sub(e.seen) > silenceLimit
	if now.Sub(e.yielded) < yieldTime {
		// This controller has just handed over, so it claims the log only if the others have had their chance.
		isVacant = now.Sub(e.seen) > 2*silenceLimit
	}
	// Without contact we cannot know that the active controller is silent, nor that our own claim still stands.
	holdsClaim := e.own != nil && now.Sub(e.renewed) < silenceLimit
	mayClaim := isVacant && now.Sub(e.contact) < silenceLimit
	leads := holdsClaim || mayClaim
	if leads == e.leads || e.claiming {
		return
	}
	e.leads = leads
	select {
	case <-e.leadership:
	default:
	}
	e.leadership <- leads
}

// listen watches claims and heartbeats.
func (e *External) listen(ctx context.Context) {
	for ctx.Err() == nil {
		if err := e.listenOnce(ctx); err != nil && ctx.Err() == nil {
			e.logger.Warn("the watch on etcd failed; retrying", "error", err)
			_ = lifecycle.Sleep(ctx, rewatchPause) // The loop checks the context.
		}
	}
}

func (e *External) listenOnce(ctx context.Context) error {
	both := clientv3.WithRange(e.beatKey() + "\x00")
	resp, err := e.client.Get(ctx, e.activeKey(), both)
	if err != nil {
		return err
	}
	for _, kv := range resp.Kvs {
		if string(kv.Key) == e.activeKey() {
			e.onClaim(kv.Value)
		} else {
			e.onHeartbeat(kv.Value)
		}
	}
	// The contact is noted only after the claim has been recorded. A controller that is in contact and knows of no claim concludes that
	// there is none, and would claim the log.
	e.onContact(func() {})
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	watch := e.client.Watch(ctx, e.activeKey(), both, clientv3.WithRev(resp.Header.Revision+1))
	for resp := range watch {
		if err := resp.Err(); err != nil {
			return err
		}
		for _, event := range resp.Events {
			if string(event.Kv.Key) == e.activeKey() {
				e.onClaim(event.Kv.Value)
				continue
			}
			e.onHeartbeat(event.Kv.Value)
		}
	}
	return ctx.Err()
}

// onClaim records a claim.
func (e *External) onClaim(value []byte) {
	var h metalog.Holder
	if err := json.Unmarshal(value, &h); err != nil {
		e.logger.Error("cannot decode the active controller's claim", "error", err)
		return
	}
	e.onContact(func() {
		if h.Epoch > e.claimed {
			e.claimed = h.Epoch
			e.released = false
			e.seen = time.Now()
		}
		if e.own != nil && h.Epoch > e.own.epoch {
			e.own = nil
		}
	})
}

// onContact notes that etcd has responded, runs note under the mutex, and then checks whether this controller should lead.
func (e *External) onContact(note func()) {
	e.mu.Lock()
	e.contact = time.Now()
	note()
	e.mu.Unlock()
	e.updateLeadership(time.Now())
}

// Leadership reports whether this controller should claim the log.
func (e *External) Leadership() <-chan bool { return e.leadership }

// InContact reports whether etcd responded recently.
func (e *External) InContact() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.contact) < silenceLimit
}

// Failed reports an etcd that was restored from a backup. Lost connections are retried.
func (e *External) Failed() <-chan error { return e.failed }

// Voters returns only the active controller: etcd's members are not controllers.
func (e *External) Voters(ctx context.Context) ([]metalog.Voter, error) {
	resp, err := e.client.Get(ctx, e.activeKey())
	if err != nil || len(resp.Kvs) == 0 {
		return nil, err
	}
	var h metalog.Holder
	if err := json.Unmarshal(resp.Kvs[0].Value, &h); err != nil {
		return nil, err
	}
	return []metalog.Voter{{ID: h.ID, Leader: true}}, nil
}

// Members returns nothing: the members of an external etcd are not controllers.
func (e *External) Members(context.Context, int32, uuid.UUID) ([]metalog.Member, error) {
	return nil, nil
}

// AddVoter refuses: the quorum is not ours.
func (e *External) AddVoter(context.Context, metalog.NewVoter) error { return metalog.ErrStaticVoters }

// RemoveVoter refuses: the quorum is not ours.
func (e *External) RemoveVoter(context.Context, int32, uuid.UUID) error {
	return metalog.ErrStaticVoters
}

// Close resigns, so that another controller takes over immediately.
func (e *External) Close(ctx context.Context) error {
	e.cancel()
	e.loops.Wait()
	if err := e.beat(ctx, resignation); err != nil {
		e.logger.Warn("cannot resign in etcd; a standby takes over after its timeout", "error", err)
	}
	if e.login != nil {
		return errors.Join(e.client.Close(), e.login.Close())
	}
	return e.client.Close()
}
