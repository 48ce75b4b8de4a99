package balancer

import (
	"reflect"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/planner"
)

// This file answers operators. Status reports what the balancer does and plans, or previews a change such as the drain of a node. Admit
// checks a change before it is stored. If the operator has just previewed that very change, the balancer carries out the plan that was
// shown.

// previewLife is how long after a preview the same change is carried out as it was shown.
const previewLife = 10 * time.Minute

// previewed is the last preview.
type previewed struct {
	change   balance.Change
	intended map[kafka.TopicIDPartition]intent
	// complete is true for the pools whose previewed plan was complete. It lacks those whose nodes have changed their states since.
	complete map[nodepool.Name]bool
	until    time.Time
}

// Status returns the report, with all planned moves. If preview is not nil, that is for the cluster after it.
func (b *Balancer) Status(now time.Time, image *metadata.Image, preview *balance.Preview) (balance.Status, error) {
	r := b.look(now, image)
	if preview == nil {
		d := planner.Decide(&r.cluster, r.settings, r.options)
		return r.status(&d), nil
	}
	// A preview with added nodes, or with another assignment to a pool, is not a change that Admit could get, so it is not remembered.
	isImagined := len(preview.AddNodes) > 0 || preview.Assign != nil
	if isImagined || !reflect.ValueOf(preview.Change).IsZero() {
		r.searchAgain()
	}
	d, refusal, err := planner.Try(&r.cluster, r.settings, r.options, *preview)
	if err != nil {
		return balance.Status{}, err
	}
	s := r.status(&d)
	if refusal != nil {
		s.Refusal = errcode.Text(refusal)
	} else if !isImagined {
		b.previewed = previewed{preview.Change, intents(image, d.Moves), map[nodepool.Name]bool{}, now.Add(previewLife)}
		for name, pool := range d.Pools {
			b.previewed.complete[name] = pool.Complete
		}
	}
	return s, nil
}

// Admit returns why a change must not be stored, or nil.
func (b *Balancer) Admit(now time.Time, image *metadata.Image, c *balance.Change) error {
	r := b.look(now, image)
	r.searchAgain()
	_, refusal, err := planner.Try(&r.cluster, r.settings, r.options, balance.Preview{Change: *c})
	if err != nil {
		return err
	}
	if refusal != nil {
		return refusal
	}
	asPreviewed := now.Before(b.previewed.until) && reflect.DeepEqual(*c, b.previewed.change) && len(b.previewed.complete) > 0
	if asPreviewed {
		b.intended = b.previewed.intended
	}
	for name, pool := range b.pools {
		pool.follow = asPreviewed && b.previewed.complete[name]
	}
	b.previewed = previewed{}
	return nil
}

func (r *round) status(d *planner.Decision) balance.Status {
	s := balance.Status{
		Mode: r.settings.Mode, Paused: r.options.Paused, Asked: r.asked, Plan: d.Plan, Planned: balance.Totals(d.Moves),
		Running: []balance.Running{}, Targets: map[string]int{}, Manual: map[string]int{},
	}
	for i := range s.Nodes {
		// Replicas that began after the remote part hold less than their leaders.
		if n := r.nodes[s.Nodes[i].ID]; n != nil && n.dirs != nil && !n.down {
			s.Nodes[i].Now.Bytes = n.bytes
		}
	}
	for _, k := range r.inOrder() {
		run := r.running[k]
		row := balance.Running{
			Move: run.move, StartedMs: run.startedMs, BytesLeft: r.bytesLeft(k, run), BytesPerSec: run.bytesPerSec,
			StalledSeconds: run.stalledFor().Seconds(),
		}
		row.Bytes = max(run.copiedBytes, 0) + row.BytesLeft
		row.SecondsLeft = seconds(row.BytesLeft, row.BytesPerSec)
		s.Running = append(s.Running, row)
		s.BytesLeft += row.BytesLeft
		s.BytesPerSec += row.BytesPerSec
	}
	for i := range d.Moves {
		if d.Moves[i].Waits == "" {
			s.BytesLeft += d.Moves[i].Bytes
		}
	}
	s.SecondsLeft = seconds(s.BytesLeft, s.BytesPerSec)
	for _, t := range r.cluster.Topics {
		if t.TargetReplicas > 0 {
			s.Targets[t.Name] = t.TargetReplicas
		}
		for i := range t.Partitions {
			if t.Partitions[i].Manual {
				s.Manual[t.Name]++
			}
		}
	}
	return s
}

func seconds(bytes int64, perSec float64) float64 {
	if perSec < 1 {
		return 0
	}
	return float64(bytes) / perSec
}
