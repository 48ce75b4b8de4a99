package controllerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/feed"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
)

// voterMissingAfter is how long a voter is silent before the active controller warns. A standby reports twice a second.
const voterMissingAfter = 10 * time.Second

// voterSilences returns for how long each voter has not reported; nothing on a standby. One that is cut off from the quorum's log
// stops reporting.
func (s *Server) voterSilences() map[int32]time.Duration {
	since, active := s.service.Controller.ActiveSince()
	if !active {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	voters, err := s.service.Voters(ctx)
	if err != nil {
		return nil
	}
	silences := map[int32]time.Duration{s.config.NodeID: 0}
	for _, v := range voters {
		if v.ID != s.config.NodeID {
			ack, _ := s.service.Acks.Get(feed.Follower{Kind: controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER, ID: v.ID})
			silences[v.ID] = min(time.Since(ack.At), time.Since(since))
		}
	}
	return silences
}

// missingVoters names the voters that have been silent for long.
func (s *Server) missingVoters() error {
	var errs []error
	silences := s.voterSilences()
	for _, id := range slices.Sorted(maps.Keys(silences)) {
		if silences[id] > voterMissingAfter {
			errs = append(errs, fmt.Errorf("voter %d does not report to the active controller, %d: it is down or cut off", id, s.config.NodeID))
		}
	}
	return errors.Join(errs...)
}
