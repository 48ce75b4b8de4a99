package app

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

const (
	declareTimeout = 5 * time.Second
	// registrationPoll is how often a starting process looks whether it can declare its file.
	registrationPoll = 10 * time.Millisecond
)

// declarer sends the active controller what this process's properties file says, which is called declaring the file. From the files of
// all processes, the controller derives one value for each cluster-wide setting; see package clustersettings. The declarer sends the file
// again whenever the metadata lacks it, and logs where it differs from the others.
type declarer struct {
	task
	p           *parts
	service     lifecycle.Service
	self        metadata.Member
	image       func() metadata.Reader
	controllers *controllerclient.Client
	// tried is set after the first attempt. Its failure leaves the process ready, because the controller may only be away.
	tried atomic.Bool
	// failed gets the reason why this process must leave a cluster whose controller is too old.
	failed chan error

	file clustersettings.File
	// sent is the last declaration that needs no repetition.
	sent     sentFile
	reviewed metadata.Reader
	logged   []report.Disagreement
}

// sentFile includes the controller epoch, since an older controller drops the fields that it does not know.
type sentFile struct {
	incarnation     uuid.UUID
	controllerEpoch int32
	file            string
}

// newDeclarer creates the last part of a process that runs one service.
func newDeclarer(p *parts, service lifecycle.Service) *declarer {
	d := &declarer{p: p, service: service, self: metadata.Member{Kind: metadata.ServiceKind(p.memberKind()), ID: p.id}}
	if p.target == Controllerd {
		d.image = p.controller.Image
		d.controllers = p.controller.Client()
	} else {
		d.image = p.image
		d.controllers = p.controllers
	}
	d.failed = make(chan error, 1)
	d.run = d.watch
	return d
}

// Failed ends the process under a controller that is too old.
func (d *declarer) Failed() <-chan error { return d.failed }

// Ready holds a rolling restart back until this process's file counts.
func (d *declarer) Ready() error {
	if !d.tried.Load() && d.service.Ready() == nil {
		return errors.New("the controller does not have this process's settings yet")
	}
	return nil
}

func (d *declarer) watch(ctx context.Context) {
	// Until the service is ready, the registration under its id may be that of another process.
	for d.service.Ready() != nil || !d.isRegistered() {
		if lifecycle.Sleep(ctx, registrationPoll) != nil {
			return
		}
	}
	d.file = clustersettings.FileOf(processOf(d.p.target, d.p.settings), d.image().ClusterID())
	d.file.Place = d.place()
	if err := d.declare(ctx); err != nil {
		d.failed <- err
		return
	}
	d.tried.Store(true)
	for lifecycle.Tick(ctx, problemInterval) == nil {
		if d.service.Ready() == nil {
			if err := d.declare(ctx); err != nil {
				d.failed <- err
				return
			}
		}
		d.logDisagreements()
	}
}

// isRegistered reports whether the process has registered. Only a controller is ready before it has.
func (d *declarer) isRegistered() bool { return d.p.controller == nil || d.p.controller.IsRegistered() }

// place returns the address and the host by which the controller recognizes a stateless process after a restart, when it may have another
// id. It is empty for the other processes.
func (d *declarer) place() string {
	if !d.p.target.stateless() {
		return ""
	}
	host, _ := os.Hostname() // Without one, the address must do.
	address := d.p.grpcAddress
	if d.p.gateway != nil {
		_, address, _ = strings.Cut(configdef.Listeners.Of(d.p.node)[0], "://")
	}
	return address + " on " + host
}

// declare sends the file, unless the image has it or this controller has got it already. It fails only if the active controller is too
// old. After other failures, the next call tries again.
func (d *declarer) declare(ctx context.Context) error {
	d.readPointKey()
	d.file.Setup = d.p.setup()
	image := d.image()
	incarnation, isStored := clustersettings.Standing(image, d.self, d.file)
	if isStored {
		d.sent = sentFile{} // It must be sent again if the controller forgets this process.
		return nil
	}
	file, _ := json.Marshal(d.file) // It has only strings.
	next := sentFile{incarnation, image.Epoch(), string(file)}
	if incarnation.IsZero() || next == d.sent {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	resp, err := d.controllers.DeclareSettings(limited, &controllerv1.DeclareSettingsRequest{
		Kind: d.p.memberKind(), Id: d.self.ID, IncarnationId: incarnation[:], File: file,
	})
	if err == nil {
		err = d.await(limited, resp.GetMetadataOffset())
	}
	switch {
	case err == nil:
		d.sent = next
		return clustersettings.CheckController(d.image(), d.self, incarnation)
	case errcode.Of(err) == errcode.UnsupportedVersion:
		return clustersettings.OldController()
	case ctx.Err() == nil:
		d.p.logger.Info("cannot send this process's settings to the controller yet", "error", err)
	}
	return nil
}

// await returns when this process's image has an offset.
func (d *declarer) await(ctx context.Context, offset int64) error {
	if d.p.follower != nil {
		return d.p.follower.Await(ctx, offset)
	}
	for d.image().Offset() < offset {
		if err := lifecycle.Sleep(ctx, registrationPoll); err != nil {
			return err
		}
	}
	return nil
}

// readPointKey reads a controller's keys again, because they can be rotated without a restart.
func (d *declarer) readPointKey() {
	if d.p.target != Controllerd {
		return
	}
	keys, _ := backup.ReadKeys(configdef.RecoveryPointsKeyFile.Of(d.p.node)) // The next recovery point says what is wrong with the file.
	d.file.PointKeys = keys.IDs()
	d.file.Compared[clustersettings.PointKeyFile] = cmp.Or(d.file.PointKeys...)
}

func (d *declarer) logDisagreements() {
	image := d.image()
	if d.reviewed != nil && clustersettings.Same(d.reviewed, image) {
		return
	}
	current := clustersettings.Read(image).DisagreementsOf(d.self)
	for _, disagreement := range current {
		if !slices.Contains(d.logged, disagreement) {
			d.p.logger.Warn("this process's file disagrees with the cluster", "key", disagreement.Key, "reason", disagreement.String(),
				"runbook", "settings-differ")
		}
	}
	d.reviewed = image
	d.logged = current
}
