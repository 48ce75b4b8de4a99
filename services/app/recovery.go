package app

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering"
)

// restoreSource returns the bucket from which a new controller is to restore the cluster, or nil.
func restoreSource(p *parts) controllerd.Bucket {
	if configdef.RecoveryRestoreNodes.Of(p.node) == 0 {
		return nil
	}
	return tiering.Bucket{Properties: p.settings.Map(), Logger: p.logger}
}

// checkRecovery refuses settings with which an operator would wrongly count on recovery points.
func checkRecovery(t Target, node *configdef.Node) error {
	points := configdef.RecoveryPointsEnable.Of(node)
	restore := configdef.RecoveryRestoreNodes.Of(node)
	switch {
	case points && (t == All || t == Tiering) && !configdef.RemoteLogStorageSystemEnable.Of(node):
		return errors.New("recovery.points.enable needs an object store: set remote.log.storage.system.enable=true")
	case t == All && restore > 1:
		return fmt.Errorf("recovery.restore.nodes is %d, but chancery all is one storage node: expected 1", restore)
	case (points || restore > 0) && (t == All || t == Controllerd):
		_, err := backup.ReadKeys(configdef.RecoveryPointsKeyFile.Of(node))
		return err
	}
	return nil
}

// awaitRestore keeps a gateway's ports closed until the logs of a restored cluster are filled.
type awaitRestore struct {
	closer
	p *parts
}

func buildRestoreWait(p *parts) (lifecycle.Service, error) {
	return awaitRestore{func() error { return nil }, p}, nil
}

// Start waits.
func (w awaitRestore) Start(ctx context.Context) error {
	for image := w.p.image(); metadata.RestoreStage(image) == recovery.Filling; image = w.p.image() {
		if err := w.p.follower.Await(ctx, image.Offset()+1); err != nil {
			return err
		}
	}
	return nil
}
