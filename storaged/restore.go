package storaged

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
)

// restoreBatchRecords keeps the batches of a restored log small.
const restoreBatchRecords = 500

// Restore writes a node's replicas from an inventory into unused log directories, and returns how many there are.
func Restore(paths []string, nodeID int32, from *backup.Inventory, logger *slog.Logger) (replicas int, err error) {
	// Checked before the directories are opened, which would remove their clean shutdown markers.
	if err := CheckRestore(paths, nodeID, from); err != nil {
		return 0, err
	}
	dirs, err := logdir.Open(paths, nodeID, from.ClusterID, logger)
	if err != nil {
		return 0, err
	}
	defer dirs.Close()
	if err := dirs.Stamp(from.ClusterID); err != nil {
		return 0, err
	}
	for _, l := range from.Logs {
		if !slices.Contains(l.Replicas, nodeID) {
			continue
		}
		if err := restoreLog(dirs, l, from.Created.UnixMilli()); err != nil {
			return 0, fmt.Errorf("restore %s-%d; empty the log directories before you try again: %w", l.Topic, l.Partition, err)
		}
		replicas++
	}
	for _, d := range dirs.All() {
		err = errors.Join(err, d.Err(), vfs.OS{}.SyncDir(d.Path()))
	}
	return replicas, err
}

// CheckRestore fails for a node that Restore would refuse.
func CheckRestore(paths []string, nodeID int32, from *backup.Inventory) error {
	if !slices.Contains(from.Nodes, nodeID) {
		return fmt.Errorf("node.id is %d, but the cluster's storage nodes are %v", nodeID, from.Nodes)
	}
	if i := slices.IndexFunc(paths, logdir.InUse); i >= 0 {
		return fmt.Errorf("log directory %s has been used; stop the node and move the directory away first", paths[i])
	}
	return nil
}

// restoreLog creates one replica's log. A tiered partition, which has epochs, starts empty behind its last remote segment. A shard of
// __remote_log_metadata gets the records in from.Values.
func restoreLog(dirs *logdir.Set, from backup.Log, nowMs int64) (err error) {
	if from.Topic != filepath.Base(from.Topic) {
		return errors.New("invalid topic name")
	}
	at, err := dirs.Place(kafka.TopicPartition{Topic: from.Topic, Partition: from.Partition}, from.TopicID, uuid.UnassignedDir, nil)
	if err != nil {
		return err
	}
	config, _ := configdef.NewNode(nil).Topic(nil)
	config.RemoteStorageEnable = len(from.Epochs) > 0
	l, err := log.Open(log.Options{Dir: at.Dir.Path(), Topic: from.Topic, Partition: from.Partition, TopicID: from.TopicID, Config: &config})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	write := func(encoded []byte) error {
		batch := recordbatch.BatchOf(encoded)
		batch.Header().SetBaseOffset(l.LogEndOffset())
		batch.Header().SetLeaderEpoch(max(0, l.LatestEpoch()))
		return l.Append([]recordbatch.Batch{batch})
	}
	if config.RemoteStorageEnable {
		if err := l.StartLocallyAt(log.LocalStart{LogStart: from.Start, LocalStart: from.End, Epochs: from.Epochs, Producers: from.Producers}); err != nil {
			return err
		}
	}
	// The outcome of a transaction that reaches past the last remote segment is lost. Left open, it would block read_committed.
	for _, p := range l.Producers().Active() {
		if p.TxnStart < 0 {
			continue
		}
		abort := recordbatch.EndTxnMarker{Type: recordbatch.Abort, CoordinatorEpoch: p.CoordinatorEpoch}
		if err := write(recordbatch.MarkerBatch(p.ID, p.Epoch, abort, nowMs)); err != nil {
			return err
		}
	}
	for values := range slices.Chunk(from.Values, restoreBatchRecords) {
		b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
		for _, value := range values {
			b.Append(nowMs, nil, value)
		}
		encoded, err := b.Build()
		if err == nil {
			err = write(encoded)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
