package tieringclient

import (
	"hash/fnv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// InZone picks a tiering instance of a zone that is live, and whose paths from the caller and to the store are up. It reports false
// if there is none, or if the zone is empty.
//
// All callers get the same instance for the same key, and a key moves only when its instance leaves or a new one takes it over.
func InZone(image metadata.Reader, caller metadata.Member, zone string, key uint64) (id int32, ok bool) {
	return inZone(image, caller, zone, key, func(*metadata.Service) bool { return true })
}

// inZone is InZone among the instances that fit.
func inZone(image metadata.Reader, caller metadata.Member, zone string, key uint64, fits func(*metadata.Service) bool) (id int32, ok bool) {
	if zone == "" {
		return 0, false
	}
	best := uint64(0)
	for _, s := range image.Services(metadata.Tiering) {
		if s.Zone() != zone || !fits(s) || !usable(image, caller, s) {
			continue
		}
		if score := hash.Rendezvous(key, s.ID); !ok || score > best {
			id = s.ID
			ok = true
			best = score
		}
	}
	return id, ok
}

func usable(image metadata.Reader, caller metadata.Member, s *metadata.Service) bool {
	if s == nil || s.Fenced {
		return false
	}
	paths := image.Reachability()
	member := metadata.Member{Kind: metadata.Tiering, ID: s.ID}
	return paths.Usable(caller, member) && paths.Usable(member, metadata.Member{Kind: metadata.ObjectStore})
}

// PartitionKey is a partition's key for InZone. With it, the readers of a partition in one zone share a cache.
func PartitionKey(topicID uuid.UUID, partition int32) uint64 {
	h := fnv.New64a()
	h.Write(topicID[:])
	return h.Sum64() + uint64(uint32(partition))
}
