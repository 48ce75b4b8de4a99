package fake

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

type positions map[kafka.TopicIDPartition]storage.FetchPartition

// ResetSessions drops all fetch sessions, and sets whether the node keeps any. Initially it ignores them, as old releases do.
func (n *Node) ResetSessions(keep bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sessions = nil
	if keep {
		n.sessions = map[uint64]positions{}
	}
}

// TakeListed returns how many partitions the fetches since the last call have listed.
func (n *Node) TakeListed() (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, req := range n.Fetches {
		count += len(req.Partitions)
	}
	n.Fetches = nil
	return count
}

// inSession applies a request to its session, and returns it with the session's other partitions that have records.
func (n *Node) inSession(req *storage.FetchRequest) (_ *storage.FetchRequest, kept bool, _ error) {
	if req.Session == nil || n.sessions == nil {
		return req, false, nil
	}
	if req.Session.Epoch == 0 {
		n.sessions[req.Session.ID] = positions{}
	}
	session := n.sessions[req.Session.ID]
	if session == nil {
		return nil, false, errcode.FetchSessionIdNotFound.Err()
	}
	for _, key := range req.Session.Forgotten {
		delete(session, key)
	}
	for _, p := range req.Partitions {
		session[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}] = p
	}
	all := *req
	for _, p := range session {
		if n.log(p.TopicID, p.Partition).next > p.FetchOffset && !slices.Contains(req.Partitions, p) {
			all.Partitions = append(slices.Clip(all.Partitions), p)
		}
	}
	return &all, true, nil
}
