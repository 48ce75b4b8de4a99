package controllerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"chancery.example/chancery.git/controllerd/internal/etcdlog"
	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/kraftlog"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka/metaproperties"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file has the two ways back for a cluster whose controllers have lost their majority. Backup and Restore start a new quorum from a
// copy of the metadata. ForceNewQuorum starts one from the log of a single surviving controller. Restore and ForceNewQuorum work on the
// directory of a stopped controller.

// backupFile in metadata.log.dir is the metadata that an empty log starts with. It is deleted when the restore is complete.
const backupFile = "restore.backup"

// Backup returns the cluster's metadata, including everything that was committed before the call.
func (s *Server) Backup(ctx context.Context) (*backup.Metadata, error) {
	if err := s.Ready(); err != nil {
		return nil, err
	}
	end, err := s.log.EndOffset(ctx)
	if err != nil {
		return nil, err
	}
	state, err := s.feed.Await(ctx, func(state feed.State) bool { return state.Next >= end })
	if err != nil {
		return nil, err
	}
	return backup.Of(state.Image, time.Now()), nil
}

// Restore prepares an unused metadata.log.dir, so that a new quorum starts with the metadata of a backup.
func Restore(dir string, nodeID int32, from *backup.Metadata) error {
	if err := CheckRestore(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := markRestored(dir); err != nil {
		return err
	}
	if err := backup.Write(filepath.Join(dir, backupFile), from); err != nil {
		return err
	}
	return metaProperties{clusterID: from.ClusterID, nodeID: nodeID, directoryID: uuid.Random()}.store(dir)
}

// CheckRestore fails for a directory that Restore would refuse.
func CheckRestore(dir string) error {
	for _, name := range []string{metaproperties.FileName, quorumDir, kraftlog.DirName} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("metadata.log.dir %s already has a %s; stop the controller and move the directory away first", dir, name)
		}
	}
	return nil
}

// ForceNewQuorum makes a stopped controller the only voter. Changes that only the other voters had are lost, so its next start
// counts as a restore.
func ForceNewQuorum(ctx context.Context, dir string, nodeID int32, logger *slog.Logger) (err error) {
	meta, lock, err := lockStopped(dir, nodeID)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := markRestored(dir); err != nil {
		return err
	}
	member, err := etcdlog.Start(etcdlog.Config{
		ID: nodeID, Dir: filepath.Join(dir, quorumDir), DirectoryID: meta.directoryID, ForceNewCluster: true, Logger: logger,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lifecycle.Abort(ctx, member.Close)) }()
	ctx, cancel := context.WithTimeout(ctx, aloneTimeout)
	defer cancel()
	for leads := false; !leads; {
		select {
		case leads = <-member.Leadership():
		case err := <-member.Failed():
			return err
		case <-ctx.Done():
			return fmt.Errorf("the recovered quorum did not elect a leader: %w", ctx.Err())
		}
	}
	return nil
}

// CheckNewQuorum fails for a directory that ForceNewQuorum would refuse.
func CheckNewQuorum(dir string, nodeID int32) error {
	_, lock, err := lockStopped(dir, nodeID)
	if err != nil {
		return err
	}
	return lock.Close()
}

// lockStopped locks the directory of a stopped controller that has a metadata log.
func lockStopped(dir string, nodeID int32) (meta metaProperties, lock io.Closer, err error) {
	if !etcdlog.HasLog(filepath.Join(dir, quorumDir)) {
		return meta, nil, fmt.Errorf("metadata.log.dir %s has no metadata log; recover a controller that still has its disk, or restore a backup", dir)
	}
	meta, err = loadMetaProperties(dir, nodeID)
	if err != nil {
		return meta, nil, err
	}
	lock, err = vfs.Lock(filepath.Join(dir, lockFile))
	if err != nil {
		return meta, nil, fmt.Errorf("stop the controller first: %w", err)
	}
	return meta, lock, nil
}
