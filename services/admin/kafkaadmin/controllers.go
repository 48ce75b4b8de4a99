package kafkaadmin

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
)

// voterSilence is how long a voter may be unheard. Kafka's fetch, and ours report, twice a second.
const voterSilence = 5 * time.Second

// Silent reports whether a member is a voter that the leader has not heard from lately.
func (m QuorumMember) Silent() bool {
	return m.Role == "follower" && (m.EndOffset == nil || m.Silence >= voterSilence)
}

// CheckControllerRemoval returns a voter, unless the others could not go on without it.
func (a *Admin) CheckControllerRemoval(ctx context.Context, id int32) (voter QuorumMember, err error) {
	members, err := a.Quorum(ctx)
	var others, silent []int32
	for _, m := range members {
		switch {
		case m.Role == "observer":
		case m.ID == id:
			voter = m
		case m.Silent():
			others = append(others, m.ID)
			silent = append(silent, m.ID)
		default:
			others = append(others, m.ID)
		}
	}
	switch {
	case err != nil:
	case voter.Role == "":
		err = fmt.Errorf("there is no controller %d among the voters, which are %v", id, others)
	case len(others) == 0:
		err = fmt.Errorf("controller %d is the only voter: add another one first", id)
	case 2*len(silent) >= len(others) && !voter.Silent():
		err = fmt.Errorf("without controller %d there would be no majority, because %v do not answer: start or remove those first", id, silent)
	}
	return voter, err
}

// RemoveController takes a voter of CheckControllerRemoval out of the quorum, and removes its registration.
func (a *Admin) RemoveController(ctx context.Context, voter QuorumMember) error {
	if voter.directory.IsZero() { // Below kraft.version 1 the voters cannot change, and their directories are not told.
		_, err := a.kadm.UpdateFeatures(ctx, false, kadm.FeatureUpdate{Feature: feature.KRaftVersion, MaxVersionLevel: 1, UpgradeType: 1})
		if err != nil {
			return fmt.Errorf("set kraft.version=1: %w", withMessage(err, ""))
		}
		voter, err = a.CheckControllerRemoval(ctx, voter.ID)
		if err != nil {
			return err
		}
	}
	// With an external etcd there is no directory even then, and the registration is all that makes a voter.
	if voter.directory.IsZero() && !voter.Silent() {
		return fmt.Errorf("controller %d is running, and its metadata log is in an external etcd: first stop it", voter.ID)
	}
	if !voter.directory.IsZero() {
		resp, err := (&kmsg.RemoveRaftVoterRequest{VoterID: voter.ID, VoterDirectoryID: voter.directory}).RequestWith(ctx, a.client)
		if err == nil && resp.ErrorCode != kerr.VoterNotFound.Code { // which a repeated request gets
			err = codeError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("controller %d may still be a voter, as 'chancery nodes quorum' shows: %w", voter.ID, err)
		}
	}
	resp, err := (&kmsg.UnregisterControllerRequest{ControllerID: voter.ID}).RequestWith(ctx, a.client)
	if err == nil && errcode.Code(resp.ErrorCode) != errcode.ControllerIdNotRegistered {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil && (voter.directory.IsZero() || !Unsupported(err)) {
		return fmt.Errorf("controller %d has no vote, but may still be registered: %w", voter.ID, err)
	}
	return nil
}
