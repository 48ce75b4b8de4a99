package app

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// A storage node can run a gateway in its process, which saves each record the way between the two. They are then called joined. Each is
// still a Process with its own file, certificate, admin port and metadata, so to the rest of the cluster nothing has changed. They share
// only what is in this file.

// JoinedShares is the number of equal parts into which a joined process divides its memory and its file descriptors. The gateway's clients
// can use up only the gateway's part.
const JoinedShares = 2

// JoinedSettings reads the file of the gateway that a process is to run beside its target; nil if there is none.
func JoinedSettings(t Target, s *config.Settings) (*config.Settings, error) {
	path := configdef.GatewayConfigFile.Of(s.Node())
	if t != Storaged || path == "" {
		return nil, nil
	}
	gateway, err := config.Load(path, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", configdef.GatewayConfigFile, err)
	}
	return gateway, nil
}

// joint is how a joined gateway finds its node. It is nil in any other process.
type joint struct {
	// latest is from the node's last attempt to start. Each attempt registers with a new epoch, at which the gateway asks again.
	latest atomic.Pointer[addressedNode]
	// failures has the error of each Target that cannot start.
	failures sync.Map
}

// warning is for the admin port of the half that runs, since the other has none.
func (j *joint) warning() (all error) {
	for target, err := range j.failures.Range {
		all = errors.Join(all, fmt.Errorf("the %s of this process cannot start: %v", target, err))
	}
	return all
}

func (j *joint) bothFail() bool {
	_, node := j.failures.Load(Storaged)
	_, gateway := j.failures.Load(Gateway)
	return node && gateway
}

type addressedNode struct {
	storage.Node
	id      int32
	address string
}

func (j *joint) offer(node addressedNode) {
	if j != nil {
		j.latest.Store(&node)
	}
}

// nodeAt returns nil for the node of another process. That may have this one's id, while it is being replaced.
func (j *joint) nodeAt(id int32, address string) storage.Node {
	if j == nil {
		return nil
	}
	if node := j.latest.Load(); node != nil && node.id == id && node.address == address {
		return node.Node
	}
	return nil
}

// RunJoined is Run for a storage node and its gateway. It calls ready for each of them.
//
// Neither waits for the other to start. Once one of them has been ready, its failure ends both. The process also ends if neither can start,
// because no admin port would then say why. The gateway always stops first, because its clients need the node's partitions until they have
// moved to other gateways.
func RunJoined(ctx context.Context, node, gateway Options, ready func(*Process)) error {
	node.joint = new(joint)
	gateway.joint = node.joint
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	gatewayCtx, stopGateway := context.WithCancel(ctx)
	var nodeErr error
	var nodeRuns sync.WaitGroup
	nodeRuns.Go(func() {
		defer stopGateway()
		nodeErr = runAgainUntilReady(nodeCtx, node, ready)
	})
	gatewayErr := runAgainUntilReady(gatewayCtx, gateway, ready)
	stopNode()
	nodeRuns.Wait()
	if node.joint.bothFail() {
		return node.joint.warning()
	}
	return errors.Join(nodeErr, gatewayErr)
}

// runAgainUntilReady does for one half of a process what systemd does for a whole one, so that the other half serves meanwhile. It gives up
// if an attempt could not be stopped, whose goroutines might still write to the disks.
func runAgainUntilReady(ctx context.Context, o Options, ready func(*Process)) error {
	pauses := backoff.Policy{Base: time.Second, Max: 30 * time.Second}
	for pause := pauses.Next(0); ; pause = pauses.Next(pause) {
		wasReady := false
		err := Run(ctx, o, func(p *Process) {
			wasReady = true
			o.joint.failures.Delete(o.Target)
			ready(p)
		})
		if err == nil {
			return nil
		}
		if wasReady || errors.Is(err, lifecycle.ErrStuck) {
			return fmt.Errorf("%s: %w", o.Target, err)
		}
		o.joint.failures.Store(o.Target, err)
		if o.joint.bothFail() {
			return err
		}
		o.Logger.Error("cannot start; trying again with the same settings", "in", pause, "error", err)
		if lifecycle.Sleep(ctx, pause) != nil {
			return nil //nolint:nilerr // A stop was asked for, and the error is in the log.
		}
	}
}
