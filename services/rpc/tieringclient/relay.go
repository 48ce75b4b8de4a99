package tieringclient

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/instances"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/transport"
)

// The relay takes records to other zones through the object store, in place of the network between the zones. A gateway uploads batches
// to a tiering instance of its zone, which stores them in an object. Appends and followers' fetches then carry only references to that
// object. In each zone one instance, the holder, loads the object, and storage nodes resolve the references there to get the bytes.

// ErrNoRelay means that a zone has no tiering instance that can relay now.
var ErrNoRelay = errors.New("the zone has no usable tiering instance that relays")

// Relay calls the relays of tiering instances. It never retries, because the caller can always send the bytes instead. Its
// connections are its own, so that it does not queue behind remote reads. It is safe for concurrent use.
type Relay struct {
	*instances.Set
	config instances.Config
	self   metadata.Member
	zone   string
	// silent are the instances that have left a call unanswered.
	silent ratelimit.Pauses[int32]
}

// NewRelay creates the client of a member in a zone; it connects when it is first needed.
func NewRelay(c instances.Config, self metadata.Member, zone string) *Relay {
	return &Relay{config: c, Set: instances.New(metadata.Tiering, c.DialSpread), self: self, zone: zone}
}

// holder returns the instance that keeps an object for a zone: the one that made the object if it is in that zone, and otherwise one that
// the object's random number picks. All callers must agree on it, so it does not matter which instances the caller can reach.
func holder(image metadata.Reader, zone string, object storage.RelayObject) (int32, bool) {
	if s := image.Service(metadata.Tiering, object.Origin); s != nil && !s.Fenced && s.Zone() == zone && relays(s) {
		return s.ID, true
	}
	return inZone(image, metadata.Member{}, zone, object.Random, relays)
}

// Serves reports whether a zone has an instance that relays.
func (r *Relay) Serves(image metadata.Reader, zone string) bool {
	_, ok := inZone(image, metadata.Member{}, zone, 0, relays)
	return ok
}

// Upload hands bytes to an instance in the caller's zone, and takes ownership of them.
func (r *Relay) Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	defer func() { req.Payload.Free() }()
	image := r.config.Image()
	now := time.Now()
	serves := func(s *metadata.Service) bool { return relays(s) && !r.silent.Paused(s.ID, now) }
	id, ok := inZone(image, r.self, r.zone, uint64(r.self.ID), serves)
	if !ok {
		return nil, ErrNoRelay
	}
	resp := &tieringv1.RelayUploadResponse{}
	return resp, r.call(ctx, image, id, tieringv1.Relay_Upload_FullMethodName, req, resp, flows.Carrying(req.Payload.Len()))
}

// Load makes a zone load an object.
func (r *Relay) Load(ctx context.Context, zone string, object storage.RelayObject) error {
	image := r.config.Image()
	id, ok := holder(image, zone, object)
	if !ok {
		return ErrNoRelay
	}
	return r.call(ctx, image, id, tieringv1.Relay_Load_FullMethodName, &tieringv1.RelayLoadRequest{Object: object.Append(nil)}, &tieringv1.RelayLoadResponse{})
}

// Resolve returns the checked bytes of all references, from the caller's zone, or none. The caller frees them.
func (r *Relay) Resolve(ctx context.Context, references []*storage.Reference) ([]storage.Buffers, error) {
	pieces := piecesOf(references)
	out := make([]storage.Buffers, len(references))
	errs := make(chan error, len(pieces))
	var calls sync.WaitGroup
	for _, indexes := range pieces {
		calls.Go(func() {
			wanted := make([]*storage.Reference, len(indexes))
			for j, i := range indexes {
				wanted[j] = references[i]
			}
			parts, err := r.resolveIn(ctx, wanted[0].Object, wanted)
			if err != nil {
				errs <- err
			}
			for j, part := range parts {
				out[indexes[j]] = part
			}
		})
	}
	calls.Wait()
	if len(errs) == 0 {
		return out, nil
	}
	for _, part := range out {
		part.Free()
	}
	return nil, <-errs
}

// pieceBytes ends a call to resolve, because a call uses only one connection.
const pieceBytes = 512 << 10

// piecesOf returns the indexes of the references for each call. Those of a call are in one object.
func piecesOf(references []*storage.Reference) (pieces [][]int) {
	type piece struct{ index, bytes int }
	last := map[storage.RelayObject]*piece{}
	for i, reference := range references {
		p := last[reference.Object]
		if p == nil || p.bytes >= pieceBytes {
			p = &piece{index: len(pieces)}
			last[reference.Object] = p
			pieces = append(pieces, nil)
		}
		pieces[p.index] = append(pieces[p.index], i)
		p.bytes += int(reference.Length)
	}
	return pieces
}

func (r *Relay) resolveIn(ctx context.Context, object storage.RelayObject, references []*storage.Reference) ([]storage.Buffers, error) {
	image := r.config.Image()
	id, ok := holder(image, r.zone, object)
	if !ok || r.silent.Paused(id, time.Now()) {
		return nil, ErrNoRelay
	}
	req := &tieringv1.RelayResolveRequest{Object: object.Append(nil)}
	bytes := 0
	for _, reference := range references {
		bytes += int(reference.Length)
		req.Ranges = append(req.Ranges, &tieringv1.RelayRange{Position: reference.Position, Length: reference.Length})
	}
	resp := &storagerpc.RelayBytes{}
	if err := r.call(ctx, image, id, tieringv1.Relay_Resolve_FullMethodName, req, resp, flows.Carrying(bytes)); err != nil {
		resp.Payload.Free() // It may have arrived before the error.
		return nil, err
	}
	return resp.Split(references)
}

func (r *Relay) call(ctx context.Context, image metadata.Reader, id int32, method string, req, resp any, options ...grpc.CallOption) error {
	conn, err := r.Channel(image, id)
	if err == nil {
		err = conn.Invoke(ctx, method, req, resp, options...)
	}
	if err == nil {
		r.silent.Succeeded(id)
		return nil
	}
	if !transport.Answered(err) {
		r.silent.Failed(id, time.Now())
	}
	return fmt.Errorf("tiering instance %d: %w", id, err)
}

func relays(s *metadata.Service) bool { return s.Supports(metadata.Relays) }
