package share

import (
	"context"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// acknowledgeTimeout covers the failover of a coordinator, and stays below the request timeouts of clients.
const acknowledgeTimeout = 8 * time.Second

var errNotDurable = errcode.RequestTimedOut.Errorf("The share coordinator has not stored the acknowledgements yet; they may still take effect.")

// Acknowledge applies acknowledgements and waits until they are durable.
func (m *Manager) Acknowledge(ctx context.Context, req *storagev1.ShareAcknowledgeRequest) *storagev1.ShareAcknowledgeResponse {
	groupID := string(req.GetSession().GetGroup())
	member := string(req.GetSession().GetMember())
	outcomes := make([]chan error, len(req.GetPartitions()))
	writes := &gathering{manager: m, group: groupID}
	for i, q := range req.GetPartitions() {
		outcomes[i] = make(chan error, 1)
		if err := m.acknowledge(writes, member, q, req.GetRenewing(), outcomes[i]); err != nil {
			outcomes[i] <- err
		}
	}
	writes.send()
	if req.GetCloseSession() {
		m.closeSession(req.GetSession(), req.GetClosedByGateway())
	}
	ctx, cancel := context.WithTimeout(ctx, acknowledgeTimeout)
	defer cancel()
	resp := &storagev1.ShareAcknowledgeResponse{Partitions: make([]*storagev1.ShareAcknowledgeResult, len(outcomes))}
	for i, outcome := range outcomes {
		err := errNotDurable
		select {
		case err = <-outcome:
		case <-ctx.Done():
			// select picks at random if both are ready, and a known outcome is better than a timeout.
			if len(outcome) > 0 {
				err = <-outcome
			}
		}
		resp.Partitions[i] = &storagev1.ShareAcknowledgeResult{ErrorCode: int32(errcode.Of(err))}
		if err != nil {
			m.metrics.failedAcknowledgements.Add(1)
			resp.Partitions[i].ErrorMessage = errcode.Text(err)
		}
	}
	resp.HoldsLocks = req.GetCheckLocks() && m.holdsLocks(req.GetSession())
	return resp
}

// closeSession ends a session's locks on all partitions. If the consumer has closed it, they count as failed deliveries. If the gateway
// has, the consumer is not at fault, and they are revoked.
func (m *Manager) closeSession(session *storagev1.ShareSession, byGateway bool) {
	for _, p := range m.partitionsOf(string(session.GetGroup())) {
		if byGateway {
			p.revoke(isSession(session))
		} else {
			p.release(isSession(session))
		}
	}
}

func (m *Manager) holdsLocks(session *storagev1.ShareSession) bool {
	partitions := m.partitionsOf(string(session.GetGroup()))
	return slices.ContainsFunc(partitions, func(p *partition) bool { return p.isLockedBy(isSession(session)) })
}

func isSession(session *storagev1.ShareSession) func(*sharewindow.Owner) bool {
	return func(o *sharewindow.Owner) bool {
		return o.Session == session.GetId() && o.Member == string(session.GetMember())
	}
}

// acknowledge applies the acknowledgements for one partition. It either returns an error, or sees to it that outcome gets one value, now
// or when the write has ended.
func (m *Manager) acknowledge(writes *gathering, member string, q *storagev1.ShareAcknowledgePartition, renewing bool, outcome chan error) error {
	acks := make([]sharewindow.Ack, len(q.GetBatches()))
	for i, b := range q.GetBatches() {
		acks[i] = sharewindow.Ack{FirstOffset: b.GetFirstOffset(), LastOffset: b.GetLastOffset(), Types: b.GetTypes()}
	}
	if err := sharewindow.CheckAcks(acks, renewing); err != nil {
		return err
	}
	key := keyOf(q.GetKey())
	if _, err := m.leader(key); err != nil {
		return err
	}
	p := m.lookup(writes.group, key)
	if p == nil {
		return errNotLoaded
	}
	return p.acknowledge(writes, member, acks, outcome)
}

// acknowledge changes the window, and adds the partition's write to those that the request sends together. If a write is in flight
// already, the change goes into the one after it.
func (p *partition) acknowledge(writes *gathering, member string, acks []sharewindow.Ack, outcome chan error) error {
	m := p.manager
	writes.lock(p)
	defer p.mu.Unlock()
	if p.window == nil { // Why a load has failed concerns only fetches.
		return errNotLoaded
	}
	return p.changeLocked(func(w *sharewindow.Window) error {
		counts, err := w.Acknowledge(m.now(), member, acks)
		if err != nil {
			return err
		}
		total := int64(0)
		for t, n := range counts {
			m.metrics.acknowledged[t].Add(n)
			total += n
		}
		if total == counts[sharewindow.Renew] {
			outcome <- nil // nothing to store
		} else {
			p.acknowledgers = append(p.acknowledgers, outcome)
		}
		if w.Summary().Unsaved && !p.writing {
			p.writing = true
			writes.addLocked(p)
		}
		return nil
	})
}
