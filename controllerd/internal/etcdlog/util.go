package etcdlog

import (
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"chancery.example/chancery.git/controllerd/internal/metalog"
)

func serializable() []clientv3.OpOption {
	return []clientv3.OpOption{clientv3.WithSerializable()}
}

func sortVoters(voters []metalog.Voter) []metalog.Voter {
	slices.SortFunc(voters, func(a, b metalog.Voter) int { return int(a.ID) - int(b.ID) })
	return voters
}
