package handler

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func directoryOnline(b *metadata.Broker, dir uuid.UUID) bool {
	switch dir {
	case uuid.UnassignedDir, uuid.MigratingDir:
		return true
	case uuid.LostDir:
		return false
	}
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir)
}

// offlineReplicas are the replicas that cannot serve, because their node or their log directory is gone.
func offlineReplicas(img metadata.Reader, p *metadata.Partition) []int32 {
	var out []int32
	for i, id := range p.Replicas {
		if b := img.Broker(id); !live(b) || i < len(p.Directories) && !directoryOnline(b, p.Directories[i]) {
			out = append(out, id)
		}
	}
	return out
}

// liveOf drops fenced and unknown nodes.
func liveOf(img metadata.Reader, nodes []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(id int32) bool { return !live(img.Broker(id)) })
}

func live(b *metadata.Broker) bool { return b != nil && !b.Fenced }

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
