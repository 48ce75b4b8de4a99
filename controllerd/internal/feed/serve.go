package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// heartbeatInterval is how often followers get a heartbeat.
const heartbeatInterval = 500 * time.Millisecond

// catchUpTimeout is how long a follower waits for a standby that is behind it.
const catchUpTimeout = time.Second

var errNotLoaded = errcode.NotController.Wrap(errors.New("this controller has no metadata yet"))

// Stream is the server's side of FollowMetadata.
type Stream interface {
	Recv() (*controllerv1.FollowMetadataRequest, error)
	grpc.ServerStream
}

// Server serves FollowMetadata from a feed.
type Server struct {
	Feed *Feed
	Acks *Acks
	// InContact reports whether the feed is live; while it is not, followers get no heartbeats and go elsewhere.
	InContact func() bool
	// EndOffset asks the quorum where the log ends.
	EndOffset func(context.Context) (int64, error)
	// Stopping is closed when the controller stops.
	Stopping <-chan struct{}
	// SingleProcess is set when one follower serves all services, the gateway included.
	SingleProcess bool
	// OnRestore, if set, is called when a follower shows that the log was restored from a backup.
	OnRestore func()
}

// Serve serves one stream until it ends.
func (s *Server) Serve(stream Stream) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	state := s.Feed.State()
	if !state.Loaded {
		return errNotLoaded
	}
	if id := state.Image.ClusterID(); first.GetClusterId() != "" && first.GetClusterId() != id {
		return errcode.InconsistentClusterId.Errorf("Expected cluster ID %s, but got cluster ID %s", id, first.GetClusterId())
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	if err := s.catchUp(ctx, first); err != nil {
		if errcode.Of(err) == errcode.PositionOutOfRange && s.OnRestore != nil {
			s.OnRestore()
		}
		return err
	}
	received := make(chan error, 1)
	go func() { received <- s.receive(stream, Follower{first.GetKind(), first.GetId()}) }()
	f := &follower{server: s, stream: stream, next: first.GetFromOffset(), acksOnly: first.GetAcksOnly()}
	f.secrets = s.SingleProcess || needsSecrets(first.GetKind())
	sent := make(chan error, 1)
	go func() { sent <- f.send(ctx, first.GetLastEpoch()) }()
	select {
	case err = <-received:
		cancel()
		err = errors.Join(err, ended(<-sent))
	case err = <-sent:
		// The receiver exits when the stream closes, after this handler returns.
	}
	return err
}

// catchUp waits until this controller has everything that a follower has. Followers only see committed batches, so one that holds
// a batch which the log lacks proves that the log was restored from a backup. It must not get a snapshot: a storage node would
// delete every topic that the backup does not know.
func (s *Server) catchUp(ctx context.Context, first *controllerv1.FollowMetadataRequest) error {
	from := first.GetFromOffset()
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if from > s.Feed.State().Next {
		if end, err := s.EndOffset(ctx); err == nil && from > end {
			return errcode.PositionOutOfRange.Errorf("the metadata log ends at offset %d, but the follower is at offset %d", end, from)
		}
	}
	if _, err := s.Feed.Await(ctx, func(f State) bool { return f.Next >= from }); err != nil {
		return errcode.NotController.Wrap(fmt.Errorf("this controller is behind offset %d: %w", from, err))
	}
	if s.Feed.diverges(from, first.GetLastEpoch(), first.GetLastTimestampMs()) {
		return errcode.PositionOutOfRange.Errorf("the metadata log differs from the follower's before offset %d", from)
	}
	return nil
}

// ended drops the cancellation that the receiver caused in the sender.
func ended(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// receive reads acknowledgements until the stream ends.
func (s *Server) receive(stream Stream, who Follower) error {
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil // The follower is done.
		}
		if err != nil {
			return err
		}
		end := s.Feed.State().Next - 1
		now := time.Now()
		for _, r := range req.GetRelayed() {
			s.Acks.Note(Follower{r.GetKind(), r.GetId()}, r.GetMemberEpoch(), r.GetAppliedOffset(), end, now)
		}
		s.Acks.Note(who, req.GetMemberEpoch(), req.GetAppliedOffset(), end, now)
	}
}

// follower is the sending half of a stream.
type follower struct {
	server   *Server
	stream   Stream
	next     int64
	acksOnly bool
	secrets  bool
}

func (f *follower) send(ctx context.Context, lastEpoch int32) error {
	feed := f.server.Feed
	if !f.acksOnly && feed.begin(f.next, lastEpoch) {
		if err := f.sendSnapshot(); err != nil {
			return err
		}
	}
	beat := time.NewTimer(lifecycle.UntilTick(time.Now(), heartbeatInterval))
	defer beat.Stop()
	var announced int32 = -1
	for {
		if f.acksOnly {
			f.next = feed.State().Next
		}
		frames, state, ok := feed.after(f.next)
		if !ok {
			return errcode.OffsetOutOfRange.Wrap(fmt.Errorf("the follower at offset %d is too far behind", f.next))
		}
		for _, frame := range frames {
			if err := f.stream.SendMsg(frame.encoded(f.secrets)); err != nil {
				return err
			}
			f.next = frame.end
		}
		if state.Holder.Epoch != announced && f.server.InContact() {
			announced = state.Holder.Epoch
			if err := f.heartbeat(state); err != nil {
				return err
			}
		}
		if len(frames) > 0 {
			continue
		}
		select {
		case <-state.Changed:
		case <-beat.C:
			beat.Reset(lifecycle.UntilTick(time.Now(), heartbeatInterval))
			if f.server.InContact() {
				if err := f.heartbeat(state); err != nil {
					return err
				}
			}
		case <-f.server.Stopping:
			return errcode.NotController.Wrap(errors.New("the controller is stopping"))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *follower) sendSnapshot() error {
	snapshot, err := f.server.Feed.snapshotFor()
	if err != nil {
		return err
	}
	for _, b := range snapshot.frames {
		if err := f.stream.SendMsg(b.encoded(f.secrets)); err != nil {
			return err
		}
	}
	f.next = snapshot.end
	return nil
}

func (f *follower) heartbeat(s State) error {
	return f.stream.SendMsg(&controllerv1.FollowMetadataResponse{Event: &controllerv1.FollowMetadataResponse_Heartbeat{
		Heartbeat: &controllerv1.Heartbeat{
			ActiveControllerId: s.Holder.ID, ActiveControllerAddress: s.Holder.Address, Epoch: s.Holder.Epoch, HighWatermark: s.Next - 1,
		},
	}})
}
