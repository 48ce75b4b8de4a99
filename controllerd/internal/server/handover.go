package server

import (
	"context"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/controllerclient"

	"chancery.example/chancery.git/controllerd/internal/feed"
)

const (
	silenceCheck = 500 * time.Millisecond
	// freshAck is the age up to which an acknowledgement shows that its sender is there. An idle follower sends one each second.
	freshAck = 3 * time.Second
)

// holdOffs keep a controller that has handed over from doing so again. They double until it hears a member.
var holdOffs = backoff.Policy{Base: time.Minute, Max: time.Hour}

// noteHeartbeat records that a member has reached this controller by itself.
func (s *Server) noteHeartbeat(ctx context.Context) {
	if !controllerclient.Forwarded(ctx) {
		s.heard.Store(new(time.Now()))
	}
}

// HandOverWhenUnreached gives the lead to another controller when no member has reached this one for some time. It runs until the
// context is done.
func (s *Server) HandOverWhenUnreached(ctx context.Context, silenceLimit time.Duration) {
	var handedOver, noUseAt time.Time
	var holdOff time.Duration
	for logged := false; lifecycle.Tick(ctx, silenceCheck) == nil; {
		quietSince, active := s.Controller.ActiveSince()
		if heard := s.heard.Load(); heard != nil && heard.After(quietSince) {
			quietSince = *heard
			holdOff = 0
		}
		// After an outage of everything, members follow again a little before their next heartbeat.
		if active && time.Since(quietSince) > freshAck && !anotherMayHear(s.Acks.All(), time.Now()) {
			noUseAt = time.Now()
		}
		image := s.Feed.Image()
		quiet := time.Since(quietSince)
		if !active || quiet < silenceLimit || !hasMembers(image) {
			logged = false
			continue
		}
		logger := s.Controller.Logger.With("silent", quiet.Round(time.Second))
		if len(image.Controllers()) > 1 && time.Since(handedOver) > holdOff && time.Since(noUseAt) > silenceLimit {
			logger.Warn("no storage node or service reaches this controller; handing over to another")
			handedOver = time.Now()
			holdOff = holdOffs.Next(holdOff)
			if err := s.Log.HandOver(ctx); err != nil {
				logger.Warn("cannot hand over", "error", err)
			}
		} else if !logged {
			logger.Warn("no storage node or service reaches this controller; nobody is fenced until one is heard")
		}
		logged = true
	}
}

// hasMembers reports whether anybody owes heartbeats.
func hasMembers(image *metadata.Image) bool {
	var services []*metadata.Service
	for _, kind := range metadata.ServiceKinds() {
		services = append(services, image.Services(kind)...)
	}
	return slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool { return !b.Fenced }) ||
		slices.ContainsFunc(services, func(s *metadata.Service) bool { return !s.Fenced })
}

// anotherMayHear is false if the standbys report, and no member follows them either: a successor would do no better.
func anotherMayHear(acks map[feed.Follower]feed.Ack, now time.Time) bool {
	standbysReport := false
	for who, ack := range acks {
		switch {
		case now.Sub(ack.At) > freshAck:
		case who.Kind == controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER:
			standbysReport = true
		default:
			return true
		}
	}
	return !standbysReport
}
