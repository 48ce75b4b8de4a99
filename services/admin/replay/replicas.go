package replay

import (
	"context"
	"maps"
	"strconv"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
)

// Replication is how safely a topic keeps its records. A zero is not known, or is left to the cluster.
type Replication struct {
	Replicas int `json:"replicas"`
	MinISR   int `json:"min_insync_replicas"`
}

// planReplication gives a new target as many of the source's replicas as its cluster accepts, and at least that cluster's default.
// Only the cluster knows what its nodes and policies allow, so it is asked.
func (p *Plan) planReplication(ctx context.Context, nodes int) {
	accepted := func(spec kafkaadmin.TopicSpec) int {
		spec.ValidateOnly = true
		created, _ := kafkaadmin.New(p.request.Target).CreateTopics(ctx, spec, p.request.Topic) // The creation reports a refusal.
		if len(created) == 0 {
			return 0
		}
		return max(int(created[0].ReplicationFactor), int(spec.ReplicationFactor))
	}
	source := *p.SourceReplication
	target := Replication{Replicas: accepted(p.spec)}
	for n := min(source.Replicas, nodes); n > target.Replicas; n-- {
		more := p.spec
		more.ReplicationFactor = int16(n)
		if accepted(more) > 0 {
			p.spec = more
			target.Replicas = n
		}
	}
	if minISR := mirror.MinISR(source.MinISR, source.Replicas, target.Replicas); minISR > 1 {
		safer := p.spec
		safer.Configs = maps.Clone(safer.Configs)
		safer.Configs[mirror.MinISRConfig] = strconv.Itoa(minISR)
		if accepted(safer) > 0 {
			p.spec = safer
			target.MinISR = minISR
		}
	}
	p.TargetReplication = &target
}
