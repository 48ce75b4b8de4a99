package server

import (
	"context"
	"encoding/json"
	"time"

	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// CompareClocks exchanges a process's time for the cluster's.
func (s *Server) CompareClocks(ctx context.Context, req *controllerv1.CompareClocksRequest) (*controllerv1.CompareClocksResponse, error) {
	if !s.Controller.IsActive() {
		if err := s.mustBeActive(ctx); err != nil {
			return nil, err
		}
	}
	caller := metadata.Member{Kind: metadata.ServiceKind(req.GetKind()), ID: req.GetId()}
	if caller.Kind == metadata.Voter {
		go s.hearController(context.WithoutCancel(ctx), caller.ID) // The time must not wait in the controller's queue.
	}
	reports := []clustertime.Report{{Member: caller, Host: req.GetHost(), Time: time.UnixMilli(req.GetTimeMs())}}
	if !s.Clocks.SingleProcess { // The first caller must not be told its own time.
		reports = append(reports, clustertime.Report{Member: metadata.Member{Kind: metadata.Voter, ID: s.Controller.ID}, Host: s.Host, Time: time.Now()})
	}
	a := s.Clocks.Compare(clustertime.Voters(s.Feed.Image()), reports...)
	disagreements, _ := json.Marshal(a.Disagreements) // They have only strings.
	return &controllerv1.CompareClocksResponse{
		TimeMs: a.Time.UnixMilli(), Confirmed: a.Confirmed, PauseMs: a.Pause.Milliseconds(), Disagreements: disagreements,
	}, nil
}

// hearController takes a controller's question for its heartbeat, since controllers send no other.
func (s *Server) hearController(ctx context.Context, id int32) {
	ctx, cancel := context.WithTimeout(ctx, clustertime.Interval)
	defer cancel()
	_, _ = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) { // It asks again.
		m.HearController(id)
		return rules.Decision{}, nil
	})
}
