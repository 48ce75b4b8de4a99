package deploy

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/operations/adminclient"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
	"chancery.example/chancery.git/services/operations/controllerport"
)

// adminPorts calls with the folder's admin certificate.
func (r *run) adminPorts(of string) adminclient.Client {
	return adminclient.Client{Of: of, Keystore: filepath.Join(r.Dir, plan.AdminKeyStore), Truststore: filepath.Join(r.Dir, plan.CAFile), Dial: r.cluster.dialOwn}
}

func (r *run) controller(p plan.Process) controllerport.Controller {
	ports := r.adminPorts("a controller")
	return controllerport.Controller{Address: p.AdminAddress(), Keystore: ports.Keystore, Truststore: ports.Truststore, Dial: ports.Dial}
}

// backup takes the first controller that gives one.
func (r *run) backup(ctx context.Context, s plan.Step) error {
	dir := filepath.Join(r.Dir, plan.BackupDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file := filepath.Join(dir, "metadata-"+time.Now().UTC().Format("20060102T150405Z")+".backup")
	var errs []error
	for _, p := range s.Processes {
		var summary strings.Builder
		err := r.controller(p).Backup(ctx, &summary, file)
		if err == nil {
			r.say("      %s", strings.TrimSpace(summary.String()))
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (r *run) join(ctx context.Context, s plan.Step) error {
	p := s.Processes[0]
	// An empty controller that reaches no other does not know that it has voted before, and could help elect one that lacks changes.
	err := r.await(ctx, func(ctx context.Context) (remaining, error) {
		if slices.Contains(slices.Collect(maps.Values(r.cluster.healthOf(ctx, r.steps.Peers(p.Service)))), plan.Ready) {
			return remaining{}, nil
		}
		return remaining{1, "no controller is ready; if most are lost, see docs/runbooks/lost-quorum.md"}, nil
	})
	if err != nil {
		return err
	}
	if s.Resets {
		if err := r.setAside(ctx, p, nil); err != nil {
			return err
		}
	}
	if err := r.change(ctx, p.Host, "start", nil, p.Unit()); err != nil {
		return err
	}
	return r.awaitProcesses(ctx, s.Processes, true, func(ctx context.Context, p plan.Process) remaining {
		switch health, text := r.cluster.probe(ctx, p, readyPage); {
		case health == plan.Ready:
			return remaining{}
		case health == plan.Unready, health == plan.FormerVoter && !s.Replaces:
			return remaining{1, text}
		}
		if err := r.controller(p).Join(ctx, new(strings.Builder), s.Replaces); err != nil {
			return remaining{1, err.Error()}
		}
		return remaining{1, "it is becoming a voter"}
	})
}

func (r *run) removeVoter(ctx context.Context, s plan.Step) error {
	id := idOf(s.Processes[0])
	return r.request(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		members, err := admin.Quorum(ctx)
		if err != nil || !slices.ContainsFunc(members, func(m kafkaadmin.QuorumMember) bool { return m.ID == id && m.Role != "observer" }) {
			return err
		}
		voter, err := admin.CheckControllerRemoval(ctx, id)
		if err != nil {
			return err
		}
		return admin.RemoveController(ctx, voter)
	})
}

func idOf(p plan.Process) int32 { return int32(p.ID) }
