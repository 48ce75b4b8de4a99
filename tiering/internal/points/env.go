package points

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Metadata is the instance's view of the metadata log.
type Metadata interface {
	Image() *metadata.Image
	Await(ctx context.Context, offset int64) error
}

// Env is what the parts of one tiering instance share.
type Env struct {
	// ID is the instance's, and Node has its settings.
	ID           int32
	Node         *configdef.Node
	Bucket       Bucket
	Segments     objectstore.Manager
	Metadata     Metadata
	Controller   *controllerclient.Client
	Coordinators *coordinatorclient.Client
	Peers        *tieringclient.Client
	Nodes        func(id int32) (storage.Node, error)
	Logger       *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

var (
	errNoLeader = errors.New("it has no leader")
	errNoAnswer = errors.New("its leader has left it out of the answer")
)

// callTimeout bounds a call to another service that moves no records.
const callTimeout = 10 * time.Second

func (e *Env) configs() *configdef.Node { return metadata.Configs(e.Metadata.Image(), e.Node) }
func (e *Env) interval() time.Duration {
	return configdef.RecoveryPointsIntervalMs.Duration(e.configs())
}
func (e *Env) retention() time.Duration {
	return configdef.RecoveryPointsRetentionMs.Duration(e.configs())
}

// sweepInterval is how often expired points are deleted.
func (e *Env) sweepInterval() time.Duration {
	return min(max(e.retention()/24, e.interval()), time.Hour)
}

// sleep waits for a time that depends on the settings, which may change meanwhile.
func sleep(ctx context.Context, length func() time.Duration) error {
	const recheck = time.Second
	began := time.Now()
	for length()-time.Since(began) > recheck {
		if err := lifecycle.Tick(ctx, recheck); err != nil {
			return err
		}
	}
	return lifecycle.Sleep(ctx, length()-time.Since(began))
}

// layers returns a topic's own configs with the cluster's defaults below them.
func (e *Env) layers(image *metadata.Image, own map[string]string) configdef.Layers {
	return metadata.Configs(image, e.Node).Layers(own)
}

func (e *Env) config(image *metadata.Image, own map[string]string) configdef.Topic {
	c, _ := metadata.Configs(image, e.Node).Topic(own) // An invalid value counts as not set.
	return c
}

// defaults returns the values for Point.Defaults.
func (e *Env) defaults(image *metadata.Image) map[string]string {
	c := e.config(image, nil)
	return map[string]string{
		mirror.RetentionMs: strconv.FormatInt(c.RetentionMs, 10), mirror.RetentionBytes: strconv.FormatInt(c.RetentionBytes, 10),
		mirror.CleanupPolicy: strings.Join(configdef.CleanupPolicy.Of(e.layers(image, nil)), ","),
	}
}

// pick returns the instance that is to do the work of a key, by rendezvous hashing. It prefers those of a zone.
func (e *Env) pick(image *metadata.Image, zone string, key uint64) int32 {
	if id, ok := tieringclient.InZone(image, metadata.Member{Kind: metadata.Tiering, ID: e.ID}, zone, key); ok {
		return id
	}
	id := e.ID
	best := uint64(0)
	for _, s := range image.Services(metadata.Tiering) {
		cutOff := image.Reachability().Avoided[metadata.Member{Kind: metadata.Tiering, ID: s.ID}]
		if score := hash.Rendezvous(key, s.ID); !s.Fenced && !cutOff && score > best {
			id = s.ID
			best = score
		}
	}
	return id
}

// partition names a partition of a topic.
type partition struct {
	Topic  string
	ID     uuid.UUID
	Number int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Number) }

// leader returns a partition's leader, and what the metadata has of the partition.
func (e *Env) leader(image *metadata.Image, p partition) (storage.Node, *metadata.Partition, error) {
	at := image.Partition(p.ID, p.Number)
	if at == nil || at.Leader == metadata.NoLeader {
		return nil, nil, errNoLeader
	}
	node, err := e.Nodes(at.Leader)
	return node, at, err
}

// refusal returns the error for a leader's error code, or nil.
func refusal(code int32) error {
	if errcode.Code(code) == errcode.None {
		return nil
	}
	return errcode.Code(code).Errorf("its leader answers %s", errcode.Code(code).Name())
}

// described is a leader's description of a log, or why there is none.
type described struct {
	*storagev1.TierDescription
	// node is the one that has answered.
	node int32
	err  error
}

// leaderOf returns the id of a partition's leader, or metadata.NoLeader.
func leaderOf(image *metadata.Image, p partition) int32 {
	if at := image.Partition(p.ID, p.Number); at != nil {
		return at.Leader
	}
	return metadata.NoLeader
}

// describe asks the leaders of some partitions for their logs' offsets and epochs, all at once. The answers are in the partitions' order.
func (e *Env) describe(ctx context.Context, image *metadata.Image, partitions []partition) []described {
	return e.describeHeld(ctx, image, partitions, logHold{})
}

// describeHeld is describe for the logs as they were when a point's hold on them began (holds.go).
func (e *Env) describeHeld(ctx context.Context, image *metadata.Image, partitions []partition, hold logHold) []described {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	byLeader := map[int32][]int{}
	for i, p := range partitions {
		leader := leaderOf(image, p)
		byLeader[leader] = append(byLeader[leader], i)
	}
	out := make([]described, len(partitions))
	var calls sync.WaitGroup
	for leader, places := range byLeader {
		calls.Go(func() {
			req := &storagev1.DescribeTierRequest{MetadataOffset: image.Offset(), HoldId: int64(hold.on(leader))}
			// The request accepts any leader epoch (-1), and leaves out the list of closed segments (math.MaxInt64).
			for _, i := range places {
				req.Partitions = append(req.Partitions, &storagev1.DescribeTierPartition{
					TopicId: partitions[i].ID[:], Partition: partitions[i].Number, CurrentLeaderEpoch: -1, FromOffset: math.MaxInt64,
				})
			}
			answers, err := e.describeOn(ctx, leader, req)
			for n, i := range places {
				if err != nil {
					out[i] = described{err: err}
				} else {
					out[i] = described{answers[n], leader, refusal(answers[n].GetErrorCode())}
				}
			}
		})
	}
	calls.Wait()
	return out
}

func (e *Env) describeOn(ctx context.Context, leader int32, req *storagev1.DescribeTierRequest) ([]*storagev1.TierDescription, error) {
	if leader == metadata.NoLeader {
		return nil, errNoLeader
	}
	node, err := e.Nodes(leader)
	if err != nil {
		return nil, err
	}
	resp, err := node.DescribeTier(ctx, req)
	if err != nil {
		return nil, err
	}
	if len(resp.GetPartitions()) != len(req.GetPartitions()) {
		return nil, errNoAnswer
	}
	return resp.GetPartitions(), nil
}

// change asks the controller for a change of one of our own resources, and returns when the image has it.
func (e *Env) change(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := e.Controller.Request(ctx, req, controllerclient.Sender{MetadataOffset: e.Metadata.Image().Offset(), Trusted: true})
	if err != nil {
		return err
	}
	refusals, err := mirror.Refusals(req, resp)
	if err != nil {
		return err
	}
	if err := errors.Join(refusals...); err != nil {
		return err
	}
	_, err = e.CurrentImage(ctx)
	return err
}

// CurrentImage returns an image with all that the controller had committed before the call.
func (e *Env) CurrentImage(ctx context.Context) (*metadata.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Only the offset in the controller's answer is wanted, and no backup.
	resp, err := e.Controller.Backup(ctx, math.MaxInt64)
	if err == nil {
		err = e.Metadata.Await(ctx, resp.GetOffset())
	}
	if err != nil {
		return nil, fmt.Errorf("ask the controller: %w", err)
	}
	return e.Metadata.Image(), nil
}
