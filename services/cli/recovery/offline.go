// Package recovery is what the commands for backups and disaster recovery do.
//
// It owns their checks and output. It must never know a file's layout: each service restores its own directories.
package recovery

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged"
	"chancery.example/chancery.git/tiering"
)

// Stopped is a service that is not running, known by its settings.
type Stopped struct {
	Settings *config.Settings
	Out      io.Writer
	Logger   *slog.Logger
}

// nodeID returns node.id, after checking that it and the key of the service's directory are set.
func (s Stopped) nodeID(dirKey string) (int32, error) {
	for _, key := range []string{"node.id", dirKey} {
		if value, _ := s.Settings.Get(key); value == "" {
			return 0, fmt.Errorf("%s is not set: pass the service's own settings with --config or --set", key)
		}
	}
	return int32(configdef.NodeID.Of(s.Settings.Node())), nil
}

// previewUnless says what a dry run would do, unless its check has failed.
func (s Stopped) previewUnless(err error, format string, args ...any) error {
	if err == nil {
		fmt.Fprintf(s.Out, format, args...)
	}
	return err
}

// ForceNewQuorum makes a controller the only voter.
func (s Stopped) ForceNewQuorum(ctx context.Context, dryRun bool) error {
	id, err := s.nodeID("metadata.log.dir")
	if err != nil {
		return err
	}
	dir := configdef.MetadataLogDir.Of(s.Settings.Node())
	if dryRun {
		return s.previewUnless(controllerd.CheckNewQuorum(dir, id), "Controller %d would be the only voter.\n", id)
	}
	if err := controllerd.ForceNewQuorum(ctx, dir, id, s.Logger); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "Controller %d is the only voter. Start it, and then the others with empty directories; add each with 'chancery controllerd join'.\n", id)
	return nil
}

// RestoreController prepares a controller to start from a backup.
func (s Stopped) RestoreController(path string, dryRun bool) error {
	id, err := s.nodeID("metadata.log.dir")
	if err != nil {
		return err
	}
	var m backup.Metadata
	if err := backup.Read(path, &m); err != nil {
		return err
	}
	summary, err := m.Summary()
	if err != nil {
		return err
	}
	dir := configdef.MetadataLogDir.Of(s.Settings.Node())
	if dryRun {
		return s.previewUnless(controllerd.CheckRestore(dir), "Controller %d would start with %s.\n", id, summary)
	}
	if err := controllerd.Restore(dir, id, &m); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "Controller %d will start with %s. Restore every controller before you start any.\n", id, summary)
	return nil
}

// PreviewRestore prints what a restore from the bucket would bring back.
func (s Stopped) PreviewRestore(ctx context.Context) error {
	p, err := tiering.Bucket{Properties: s.Settings.Map(), Logger: s.Logger}.Preview(ctx)
	if err != nil {
		return err
	}
	rows := [][]any{{"TOPIC", "PARTITIONS", "OFFSETS"}}
	shown := func(name string) string { return cmp.Or(p.ShownTopic(name), name) }
	names := slices.SortedFunc(maps.Keys(p.Topics), func(a, b string) int { return cmp.Compare(shown(a), shown(b)) })
	for _, name := range names {
		offsets := int64(0)
		for _, r := range p.Topics[name] {
			offsets += r.End - r.Start
		}
		rows = append(rows, []any{shown(name), len(p.Topics[name]), offsets})
	}
	_ = output.WriteColumns(s.Out, rows)
	for _, warning := range p.Warnings {
		fmt.Fprintf(s.Out, "Warning: %s\n", warning)
	}
	fmt.Fprintf(s.Out, "Cluster %s would come back as it was at %s.\n", p.ClusterID, p.Time.Format("2006-01-02T15:04:05.000Z"))
	return nil
}

// InventoryOptions are the arguments of TakeInventory.
type InventoryOptions struct {
	// Backup is the file to read, and To the one to write.
	Backup, To     string
	FormerPrefixes []string
	// Partial accepts gaps, and objects that cannot be restored.
	Partial bool
}

// TakeInventory lists the store of a tiering instance, and prints the offsets that can be restored.
func (s Stopped) TakeInventory(ctx context.Context, o InventoryOptions) error {
	image, err := backup.ReadImage(o.Backup)
	if err != nil {
		return err
	}
	if _, err := os.Stat(o.To); err == nil {
		return fmt.Errorf("%s already exists; choose another file", o.To)
	}
	inventory, short, err := tiering.TakeInventory(ctx, s.Settings.Map(), image, o.FormerPrefixes, s.Logger)
	if err != nil {
		return err
	}
	rows := [][]any{{"TOPIC", "PARTITION", "START", "END"}}
	for _, l := range inventory.Logs {
		if l.Values == nil {
			shown := cmp.Or(tiering.ShownTopic(image, l.Topic), l.Topic)
			rows = append(rows, []any{shown, l.Partition, l.Start, l.End})
		}
	}
	_ = output.WriteColumns(s.Out, rows)
	for _, reason := range slices.Sorted(maps.Keys(short.Skipped)) {
		fmt.Fprintf(s.Out, "Skipped %d objects: %s\n", short.Skipped[reason], reason)
	}
	for _, gap := range short.Gaps {
		fmt.Fprintf(s.Out, "Missing: %s\n", gap)
	}
	if err := short.Refusal(); err != nil && !o.Partial {
		return err
	}
	return backup.Write(o.To, inventory)
}

// RestoreStorage prepares a storage node to serve the segments of an inventory.
func (s Stopped) RestoreStorage(path string, dryRun bool) error {
	id, err := s.nodeID("log.dirs")
	if err != nil {
		return err
	}
	var inventory backup.Inventory
	if err := backup.Read(path, &inventory); err != nil {
		return err
	}
	dirs := configdef.LogDirs.Of(s.Settings.Node())
	if dryRun {
		return s.previewUnless(storaged.CheckRestore(dirs, id, &inventory), "Storage node %d of cluster %s would be restored.\n", id, inventory.ClusterID)
	}
	replicas, err := storaged.Restore(dirs, id, &inventory, s.Logger)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "Restored %d replicas on storage node %d. Restore all of the nodes %v before you start any.\n", replicas, id, inventory.Nodes)
	return nil
}
