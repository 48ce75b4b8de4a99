package controllerd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/etcdlog"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// A controller without a metadata log must not found a quorum of its own if the cluster has one. It waits as a candidate instead, and keeps
// asking the active controller whether it has been admitted (join). An operator admits it, with Kafka's tool or with 'chancery controllerd
// join', which calls Join.

// candidate is a controller without a log that waits to be admitted to an existing quorum.
type candidate struct {
	// targets are the gRPC addresses of the quorum's controllers.
	targets     []string
	directoryID uuid.UUID
	// lostLog means that the quorum still has a voter with this controller's id.
	lostLog bool
	// unreachable is why the last request to join failed.
	unreachable atomic.Pointer[error]
}

// waiting says what the operator has to do. The commands of release 1.1 find a waiting controller by the words "chancery controllerd join".
func (c *candidate) waiting(dir string) error {
	err := readiness.Candidate.Mark(errors.New("this controller is not a voter; add it with 'chancery controllerd join --admin HOST:PORT' " +
		"(its admin.listeners), or with kafka-metadata-quorum.sh add-controller"))
	if c.lostLog {
		err = readiness.FormerVoter.Mark(fmt.Errorf("this controller was a voter, but its metadata log in %s is gone; mount the right disk, "+
			"or replace the voter with 'chancery controllerd join --replace --admin HOST:PORT' (its admin.listeners); "+
			"see docs/runbooks/controller-disk-lost.md", dir))
	}
	if cause := c.unreachable.Load(); cause != nil && *cause != nil {
		return fmt.Errorf("%w; there is no active controller at %s yet", err, strings.Join(c.targets, ","))
	}
	return err
}

// mustJoin reports whether this controller has to be admitted to a quorum before it opens a log, and makes it a candidate if so.
//
// A configured voter without a log first asks its peers for their member list. If the list shows that this controller has voted before, or
// does not include it, it waits like a new controller instead of founding a quorum.
func (s *Server) mustJoin(ctx context.Context, meta *metaProperties) bool {
	if etcdlog.HasLog(filepath.Join(s.config.Dir, quorumDir)) {
		return false
	}
	c := &candidate{targets: s.config.JoinTargets}
	if len(c.targets) == 0 {
		c.targets, c.lostLog = etcdlog.Established(ctx, s.config.NodeID, s.config.Voters, s.deps.Identity)
	}
	if len(c.targets) == 0 {
		return false
	}
	if c.lostLog {
		meta.directoryID = uuid.Random() // It has forgotten its votes, so it must not pass for the old voter.
	}
	c.directoryID = meta.directoryID
	s.candidate.Store(c)
	return true
}

// join asks to be a voter until it is one, and then serves.
func (s *Server) join(ctx context.Context, meta metaProperties, endpoints []metadata.Endpoint) {
	members, clusterID, err := s.askToJoin(ctx, meta)
	if err != nil {
		return // The context is done.
	}
	meta.clusterID = clusterID
	var log metalog.Log
	err = meta.store(s.config.Dir)
	if err == nil {
		log, err = s.openLog(meta, members)
	}
	if err != nil {
		s.fail(err)
		return
	}
	s.log = log
	s.candidate.Store(nil)
	s.serve(ctx, meta, endpoints)
}

// askToJoin polls the active controller until this one is admitted, and stores the cluster id meanwhile.
func (s *Server) askToJoin(ctx context.Context, meta metaProperties) ([]metalog.Member, string, error) {
	c := s.candidate.Load()
	stored := false
	client, err := controllerclient.New(controllerclient.Config{Targets: c.targets, Dialer: s.deps.Dialer, Logger: s.deps.Logger})
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = client.Close() }()
	s.deps.Logger.Info("this controller is not a voter yet; waiting for add-controller", "id", s.config.NodeID, "directory", meta.directoryID.String())
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		resp, err := client.JoinQuorum(attempt, &controllerv1.JoinQuorumRequest{
			ClusterId: meta.clusterID, ControllerId: s.config.NodeID, DirectoryId: meta.directoryID[:],
			QuorumAddress: etcdlog.PeerAddress(s.config.peerAddress(), s.deps.Identity),
		})
		cancel()
		c.unreachable.Store(&err)
		switch {
		case err != nil:
			s.deps.Logger.Info("cannot reach the quorum to join it", "error", err)
		case len(resp.GetMembers()) > 0:
			var members []metalog.Member
			for _, m := range resp.GetMembers() {
				members = append(members, metalog.Member{Name: m.GetName(), Address: m.GetQuorumAddress()})
			}
			return members, resp.GetClusterId(), nil
		case !stored:
			// The tool that adds a controller reads the directory id from this file.
			meta.clusterID = resp.GetClusterId()
			stored = true
			if err := meta.store(s.config.Dir); err != nil {
				s.fail(err)
			}
		}
		if err := lifecycle.Sleep(ctx, joinPause); err != nil {
			return nil, "", err
		}
	}
}

// Join makes this waiting controller a voter. With replace, it first removes a voter that has the same id.
func (s *Server) Join(ctx context.Context, replace bool) error {
	c := s.candidate.Load()
	id := s.config.NodeID
	if c == nil {
		return fmt.Errorf("controller %d is not waiting to join a quorum", id)
	}
	client, err := controllerclient.New(controllerclient.Config{Targets: c.targets, Dialer: s.deps.Dialer, Logger: s.deps.Logger})
	if err != nil {
		return err
	}
	defer client.Close()
	// The requests are those that Kafka's tools send.
	allow := []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.KRaftVersion, MaxVersionLevel: 1, UpgradeType: 1}}
	if err := changeQuorum(ctx, client, &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: allow}); err != nil {
		return fmt.Errorf("set kraft.version=1, which takes a majority of the voters: %w", err)
	}
	switch old, found, err := findVoter(ctx, client, id); {
	case err != nil:
		return fmt.Errorf("describe the quorum: %w", err)
	case found && !replace:
		return fmt.Errorf("the quorum already has a voter %d, with directory %s; if its disk is lost, repeat with --replace", id, old)
	case found:
		if err := changeQuorum(ctx, client, &kmsg.RemoveRaftVoterRequest{VoterID: id, VoterDirectoryID: old}); err != nil {
			return fmt.Errorf("remove the old voter %d: %w", id, err)
		}
	}
	// Only the listener's name is checked: the new voter registers its addresses itself.
	listeners := []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER"}}
	add := &kmsg.AddRaftVoterRequest{VoterID: id, VoterDirectoryID: c.directoryID, Listeners: listeners}
	if err := changeQuorum(ctx, client, add); err != nil {
		return fmt.Errorf("add voter %d, which takes all other voters to be running: %w", id, err)
	}
	return nil
}

func refusal(code int16, message *string) error {
	if code == 0 || message == nil {
		return errcode.Code(code).Err()
	}
	return errcode.Code(code).Errorf("%s", *message)
}

func changeQuorum(ctx context.Context, client *controllerclient.Client, req kmsg.Request) error {
	resp, err := client.Request(ctx, req, controllerclient.Sender{Trusted: true})
	if err != nil {
		return err
	}
	switch r := resp.(type) {
	case *kmsg.UpdateFeaturesResponse:
		return refusal(r.ErrorCode, r.ErrorMessage)
	case *kmsg.RemoveRaftVoterResponse:
		return refusal(r.ErrorCode, r.ErrorMessage)
	case *kmsg.AddRaftVoterResponse:
		return refusal(r.ErrorCode, r.ErrorMessage)
	}
	return fmt.Errorf("unexpected response type %T", resp)
}

func findVoter(ctx context.Context, client *controllerclient.Client, id int32) (directoryID uuid.UUID, found bool, err error) {
	resp, err := controllerclient.Ask[*kmsg.DescribeQuorumResponse](ctx, client, &kmsg.DescribeQuorumRequest{
		Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}},
	}, controllerclient.Sender{Trusted: true})
	if err != nil {
		return uuid.Zero, false, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			for _, v := range p.CurrentVoters {
				if v.ReplicaID == id {
					return v.ReplicaDirectoryID, true, nil
				}
			}
		}
	}
	return uuid.Zero, false, refusal(resp.ErrorCode, resp.ErrorMessage)
}
