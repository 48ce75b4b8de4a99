package handler

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// replicaOnline reports whether a replica of a partition can serve: its node is there and its log directory too.
func replicaOnline(img metadata.Reader, p *metadata.Partition, i int) bool {
	b := img.Broker(p.Replicas[i])
	if b == nil || b.Fenced {
		return false
	}
	if i >= len(p.Directories) {
		return true
	}
	return directoryOnline(b, p.Directories[i])
}

func directoryOnline(b *metadata.Broker, dir uuid.UUID) bool {
	switch dir {
	case uuid.UnassignedDir, uuid.MigratingDir:
		return true
	case uuid.LostDir:
		return false
	}
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir)
}

// offlineReplicas are the replicas that cannot serve, for whatever reason.
func offlineReplicas(img metadata.Reader, p *metadata.Partition) []int32 {
	var out []int32
	for i := range p.Replicas {
		if !replicaOnline(img, p, i) {
			out = append(out, p.Replicas[i])
		}
	}
	return out
}

// liveOf drops fenced and unknown nodes.
func liveOf(img metadata.Reader, nodes []int32) []int32 {
	out := make([]int32, 0, len(nodes))
	for _, id := range nodes {
		if b := img.Broker(id); b != nil && !b.Fenced {
			out = append(out, id)
		}
	}
	return out
}

// groupBy groups items by a key, such as their topic, in the order in which the keys first appear.
func groupBy[T any, K comparable](items []T, key func(*T) K) [][]*T {
	var groups [][]*T
	index := map[K]int{}
	for i := range items {
		k := key(&items[i])
		at, ok := index[k]
		if !ok {
			at = len(groups)
			index[k] = at
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], &items[i])
	}
	return groups
}
