package etcdlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"chancery.example/chancery.git/controllerd/internal/metalog"
)

const (
	// followPage is how many batches one read of the log takes.
	followPage = 64
	// claimAttempts limits the retries of a claim that races with another.
	claimAttempts = 10
	// reclaimAttempts bounds how often a claim frees space in a full store. A NOSPACE alarm that arrives after the space was freed costs one
	// more attempt, and each member raises at most one such alarm.
	reclaimAttempts = 8
	// reclaimTimeout bounds freeing a full store. Gigabytes take much longer than a claim may.
	reclaimTimeout = 10 * time.Minute
)

// store is the metadata log on top of an etcd client. Its keys, below the prefix, are:
//
//	ctl/active    the claim of the active controller
//	ctl/beat      its heartbeat, with an external etcd
//	ctl/cluster   the cluster id
//	ctl/snapshot  the manifest of the last snapshot, whose records are below snap/
//	log/OFFSET    one batch, by its base offset
type store struct {
	client *clientv3.Client
	prefix string
	id     int32
	// read holds the options for reads that may be stale. An embedded member serves them locally, and never goes back in time.
	read []clientv3.OpOption
	// compact reports whether the history of etcd is ours to compact.
	compact bool
	// reclaim makes room when etcd is full; nil when we do not manage etcd.
	reclaim func(ctx context.Context) error
	// fail reports a failure that only a restart can resolve.
	fail func(error)
}

func (s *store) key(name string) string        { return s.prefix + name }
func (s *store) activeKey() string             { return s.key("ctl/active") }
func (s *store) beatKey() string               { return s.key("ctl/beat") }
func (s *store) manifestKey() string           { return s.key("ctl/snapshot") }
func (s *store) logKey(base int64) string      { return fmt.Sprintf("%slog/%020d", s.prefix, base) }
func (s *store) logEnd() string                { return s.key("log0") } // '0' follows '/', so this key ends the range of log/.
func (s *store) snapshotPrefix(e int64) string { return fmt.Sprintf("%ssnap/%020d/", s.prefix, e) }

// ClusterID returns the id that was proposed first.
func (s *store) ClusterID(ctx context.Context, proposed string) (string, error) {
	key := s.key("ctl/cluster")
	resp, err := s.client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, proposed)).
		Else(clientv3.OpGet(key)).
		Commit()
	if err != nil {
		return "", fmt.Errorf("store the cluster id: %w", err)
	}
	if resp.Succeeded {
		return proposed, nil
	}
	if kvs := resp.Responses[0].GetResponseRange().GetKvs(); len(kvs) == 1 {
		return string(kvs[0].Value), nil
	}
	return "", errors.New("store the cluster id: it vanished")
}

// Claim makes this controller the only one that can append.
func (s *store) Claim(ctx context.Context, address string) (metalog.Term, error) {
	t, err := s.tryClaims(ctx, address)
	// A full store refuses the claim, and without an active controller nobody would ever free space. So the claimant frees it, without
	// waiting for an operator. Once is not enough: a member that finds itself full while it applies a change raises the NOSPACE alarm on its
	// own, and that alarm can arrive after the earlier one was disarmed.
	for attempt := 0; attempt < reclaimAttempts && errors.Is(err, metalog.ErrNoSpace) && s.reclaim != nil; attempt++ {
		if err := s.reclaimSpace(ctx); err != nil {
			return nil, fmt.Errorf("free space in the store of the metadata log: %w", err)
		}
		t, err = s.tryClaims(ctx, address)
	}
	if err != nil {
		return nil, fmt.Errorf("claim the metadata log: %w", err)
	}
	return t, nil
}

// reclaimSpace runs reclaim regardless of the caller's deadline, because an attempt that is cut short has to start over.
func (s *store) reclaimSpace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reclaimTimeout)
	defer cancel()
	return s.reclaim(ctx)
}

// tail returns the base and end offset of the newest batch; -1 and 0 for an empty log.
//
// etcd answers a request for the last key of a range by loading and sorting the whole range. So tail makes an exponential search with reads
// of one key: it doubles the probed offset until no batch starts at or after it, and then bisects.
func (s *store) tail(ctx context.Context) (base, end int64, err error) {
	base = -1
	// end is the end of the newest batch found so far. beyond is an offset from which on no batch starts, or -1 while none is known.
	for probe, beyond := int64(0), int64(-1); beyond < 0 || end < beyond; {
		resp, err := s.client.Get(ctx, s.logKey(probe), append([]clientv3.OpOption{clientv3.WithRange(s.logEnd()), clientv3.WithLimit(1)}, s.read...)...)
		if err != nil {
			return 0, 0, fmt.Errorf("find the end of the metadata log: %w", err)
		}
		if len(resp.Kvs) == 0 {
			beyond = probe
		} else {
			b, err := metalog.DecodeBatch(resp.Kvs[0].Value)
			if err != nil {
				return 0, 0, err
			}
			base = b.BaseOffset
			end = b.EndOffset()
			if !resp.More {
				break
			}
		}
		probe = 2 * end
		if beyond >= 0 {
			probe = (end + beyond) / 2
		}
	}
	return base, end, nil
}

// EndOffset implements metalog.Reader.
func (s *store) EndOffset(ctx context.Context) (int64, error) {
	// After one write, local reads see everything that was committed before. A linearizable read is not enough: a lone voter answers it
	// before it has committed again what a crash left in its WAL. The key never exists, so nothing changes.
	if _, err := s.client.Delete(ctx, s.key("ctl/barrier")); err != nil {
		return 0, fmt.Errorf("find the end of the metadata log: %w", err)
	}
	_, end, err := s.tail(ctx)
	return end, err
}

func (s *store) tryClaims(ctx context.Context, address string) (*term, error) {
	for range claimAttempts {
		t, err := s.tryClaim(ctx, address)
		if t != nil || err != nil {
			return t, err
		}
	}
	return nil, metalog.ErrFenced
}

// tryClaim replaces the current claim by one with the next epoch, with a compare-and-swap. It returns no term and no error if another claim
// came between.
func (s *store) tryClaim(ctx context.Context, address string) (*term, error) {
	current, err := s.client.Get(ctx, s.activeKey())
	if err != nil {
		return nil, outcome(err)
	}
	holder := metalog.Holder{Epoch: 1, ID: s.id, Address: address}
	var revision int64
	if len(current.Kvs) == 1 {
		var last metalog.Holder
		if err := json.Unmarshal(current.Kvs[0].Value, &last); err != nil {
			return nil, fmt.Errorf("%w: claim: %w", metalog.ErrCorrupt, err)
		}
		holder.Epoch = last.Epoch + 1
		revision = current.Kvs[0].ModRevision
	}
	value, err := json.Marshal(holder)
	if err != nil {
		return nil, err
	}
	resp, err := s.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(s.activeKey()), "=", revision)).
		Then(clientv3.OpPut(s.activeKey(), string(value))).
		Commit()
	if err != nil {
		return nil, outcome(err)
	}
	if !resp.Succeeded {
		return nil, nil
	}
	t := &term{store: s, epoch: holder.Epoch, revision: resp.Header.Revision}
	t.last, t.start, err = s.tail(ctx)
	if err != nil {
		return nil, outcome(err)
	}
	t.next = t.start
	return t, nil
}

// outcome classifies the error of a write. After a full store or a request that is too large, nothing was written. Any other error leaves
// that unknown.
func outcome(err error) error {
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace) || errors.Is(err, rpctypes.ErrGRPCNoSpace):
		return errors.Join(metalog.ErrNoSpace, err)
	case errors.Is(err, rpctypes.ErrRequestTooLarge) || errors.Is(err, rpctypes.ErrGRPCRequestTooLarge):
		return err
	}
	return errors.Join(metalog.ErrUnknown, err)
}

// term is one claim.
type term struct {
	store *store
	epoch int32
	// revision is that of ctl/active; it changes with the next claim.
	revision int64
	// start is the end of the log when it was claimed.
	start int64

	mu sync.Mutex
	// next is where the next append goes, -1 after an error. last is the base of the newest batch, -1 for none.
	next, last int64
}

func (t *term) Epoch() int32     { return t.epoch }
func (t *term) EndOffset() int64 { return t.start }

// claimed returns the condition that no other claim has followed this one. A write with that condition is fenced by the next claim.
func (t *term) claimed() clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(t.store.activeKey()), "=", t.revision)
}

// Append puts a batch at the end of the log.
func (t *term) Append(ctx context.Context, b metalog.Batch) error {
	next, last := t.begin()
	if next < 0 {
		return fmt.Errorf("append after an error: %w", metalog.ErrFenced)
	}
	if b.BaseOffset != next || b.Epoch != t.epoch || len(b.Records) == 0 {
		return fmt.Errorf("batch at offset %d of epoch %d with %d records does not fit offset %d of epoch %d",
			b.BaseOffset, b.Epoch, len(b.Records), next, t.epoch)
	}
	key := t.store.logKey(b.BaseOffset)
	// The batch is written only if the claim stands, its offset is free, and the batch before it still exists.
	compares := []clientv3.Cmp{t.claimed(), clientv3.Compare(clientv3.CreateRevision(key), "=", 0)}
	if last >= 0 {
		compares = append(compares, clientv3.Compare(clientv3.CreateRevision(t.store.logKey(last)), ">", 0))
	}
	resp, err := t.store.client.Txn(ctx).If(compares...).Then(clientv3.OpPut(key, string(b.Encode()))).Commit()
	if err != nil {
		return fmt.Errorf("append at offset %d: %w", b.BaseOffset, outcome(err))
	}
	if !resp.Succeeded {
		return fmt.Errorf("append at offset %d: %w", b.BaseOffset, metalog.ErrFenced)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.next = b.EndOffset()
	t.last = b.BaseOffset
	return nil
}

// begin returns the position of the next append, and marks the term as failed. Append removes that mark only when it succeeds.
func (t *term) begin() (next, last int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next = t.next
	last = t.last
	t.next = -1
	return next, last
}

// Follow yields the current claim and the batches from an offset on, and then each later claim and batch.
func (s *store) Follow(ctx context.Context, from int64) iter.Seq2[metalog.Event, error] {
	return func(yield func(metalog.Event, error) bool) {
		f := follower{store: s, next: from, yield: yield}
		for {
			revision, err := f.catchUp(ctx)
			if err == nil {
				err = f.watch(ctx, revision+1)
			}
			var compacted compactedError
			switch {
			case errors.Is(err, errStopped):
				return
			case errors.As(err, &compacted):
				// The history up to our position was compacted, but the batches still exist.
			default:
				if ctx.Err() != nil {
					err = ctx.Err()
				}
				yield(metalog.Event{}, err)
				return
			}
		}
	}
}

// errStopped ends a Follow whose reader has stopped.
var errStopped = errors.New("stopped")

// compactedError means that a watch began before the history that etcd still has.
type compactedError struct{ error }

type follower struct {
	store *store
	// next is the base of the next batch, epoch that of the last claim yielded.
	next  int64
	epoch int32
	yield func(metalog.Event, error) bool
}

// catchUp yields the claim and the batches that are in the log, and returns the revision at which it has read them.
func (f *follower) catchUp(ctx context.Context) (int64, error) {
	s := f.store
	resp, err := s.client.Txn(ctx).Then(
		clientv3.OpGet(s.activeKey(), s.read...),
		clientv3.OpGet(s.logKey(f.next), append([]clientv3.OpOption{clientv3.WithRange(s.logEnd()), clientv3.WithLimit(followPage)}, s.read...)...),
	).Commit()
	if err != nil {
		return 0, fmt.Errorf("read the metadata log: %w", err)
	}
	revision := resp.Header.Revision
	for _, kv := range resp.Responses[0].GetResponseRange().GetKvs() {
		if err := f.holder(kv.Value); err != nil {
			return 0, err
		}
	}
	page := (*clientv3.GetResponse)(resp.Responses[1].GetResponseRange())
	if len(page.Kvs) == 0 {
		return revision, f.checkEnd(ctx)
	}
	for {
		for _, kv := range page.Kvs {
			if err := f.batch(kv.Value); err != nil {
				return 0, err
			}
		}
		if !page.More {
			return revision, nil
		}
		options := append([]clientv3.OpOption{clientv3.WithRange(s.logEnd()), clientv3.WithLimit(followPage), clientv3.WithRev(revision)}, s.read...)
		page, err = s.client.Get(ctx, s.logKey(f.next), options...)
		if err != nil {
			if errors.Is(err, rpctypes.ErrCompacted) {
				return 0, compactedError{err}
			}
			return 0, fmt.Errorf("read the metadata log: %w", err)
		}
	}
}

// checkEnd verifies that the log reaches the reader's position. It may be longer: the watch delivers the rest.
func (f *follower) checkEnd(ctx context.Context) error {
	_, end, err := f.store.tail(ctx)
	if err == nil && f.next > end {
		err = fmt.Errorf("%w: the log ends at offset %d, this controller is at %d", errRestored, end, f.next)
		f.store.fail(err)
	}
	return err
}

var errRestored = errors.New("etcd was restored from a backup or lost data; restart this controller to adopt what it holds now")

func (f *follower) holder(value []byte) error {
	var h metalog.Holder
	if err := json.Unmarshal(value, &h); err != nil {
		return fmt.Errorf("%w: claim: %w", metalog.ErrCorrupt, err)
	}
	if h.Epoch <= f.epoch {
		return nil
	}
	f.epoch = h.Epoch
	if !f.yield(metalog.Event{Holder: &h}, nil) {
		return errStopped
	}
	return nil
}

func (f *follower) batch(value []byte) error {
	b, err := metalog.DecodeBatch(value)
	if err != nil {
		return err
	}
	if b.BaseOffset < f.next {
		return nil
	}
	if b.BaseOffset > f.next {
		return &metalog.TruncatedError{Start: b.BaseOffset}
	}
	f.next = b.EndOffset()
	if !f.yield(metalog.Event{Batch: b}, nil) {
		return errStopped
	}
	return nil
}

// watch yields the claims and batches that are written from a revision on.
func (f *follower) watch(ctx context.Context, revision int64) error {
	s := f.store
	// Without this, a watch on a member that is cut off from its cluster stays open and silent.
	if s.read == nil {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Followers ignore the deletes of truncation.
	watch := s.client.Watch(ctx, s.key("ctl/"), clientv3.WithRange(s.logEnd()), clientv3.WithRev(revision),
		clientv3.WithFilterDelete(), clientv3.WithFragment())
	active := s.activeKey()
	logPrefix := s.key("log/")
	for resp := range watch {
		if err := resp.Err(); err != nil {
			if resp.CompactRevision > 0 {
				return compactedError{err}
			}
			return fmt.Errorf("watch the metadata log: %w", err)
		}
		for _, e := range resp.Events {
			var err error
			switch key := string(e.Kv.Key); {
			case key == active:
				err = f.holder(e.Kv.Value)
			case strings.HasPrefix(key, logPrefix):
				err = f.batch(e.Kv.Value)
			}
			if err != nil {
				return err
			}
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.client.Ctx().Err() == nil {
		return errors.New("etcd closed the watch of the metadata log")
	}
	return metalog.ErrClosed
}
