package app

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// logDirsMark is a file in the metadata directory of `chancery all` with the log.dirs of the last start, if somebody wrote them. Without
// it, the default directory would pass for a new disk, and records that it took would vanish when the line returns.
const logDirsMark = "written-log-dirs"

// portableLogDirs names the directories in the data directory relative to it, so that it can be moved as a whole.
func portableLogDirs(node *configdef.Node) (string, error) {
	metadata, err := filepath.Abs(configdef.MetadataLogDir.Of(node))
	if err != nil {
		return "", err
	}
	var dirs []string
	for _, dir := range configdef.LogDirs.Of(node) {
		dir, err = filepath.Abs(dir)
		if err != nil {
			return "", err
		}
		if inside, err := filepath.Rel(filepath.Dir(metadata), dir); err == nil && filepath.IsLocal(inside) {
			dir = inside
		}
		dirs = append(dirs, dir)
	}
	return strings.Join(dirs, ","), nil
}

// markLogDirs brings the mark up to date.
func markLogDirs(s *config.Settings) error {
	mark := filepath.Join(configdef.MetadataLogDir.Of(s.Node()), logDirsMark)
	if s.Where("log.dirs") == dataFlag {
		return os.RemoveAll(mark)
	}
	current, err := portableLogDirs(s.Node())
	if last, _ := os.ReadFile(mark); err != nil || string(last) == current {
		return err
	}
	return vfs.WriteFileAtomically(vfs.OS{}, mark, []byte(current), true)
}

// checkDefaultLogDir refuses a start that would leave the marked directories for the default one.
func checkDefaultLogDir(node *configdef.Node) error {
	metadata := configdef.MetadataLogDir.Of(node)
	if clusterOf(metadata) == "" || !exists(metadata, logDirsMark) {
		return nil
	}
	last, err := os.ReadFile(filepath.Join(metadata, logDirsMark))
	if err != nil {
		return err
	}
	if current, err := portableLogDirs(node); err != nil || string(last) == current {
		return err
	}
	dirs := strings.Split(string(last), ",")
	for i, dir := range dirs {
		if !filepath.IsAbs(dir) {
			dirs[i] = filepath.Join(metadata, "..", dir)
		}
	}
	return fmt.Errorf("this cluster has its records in %[1]s, and would begin without them in the default %[2]s. "+
		"Start it with its --config and without --data, or with --set log.dirs=%[1]s. "+
		"If the records were moved there or are lost, start it once with --set log.dirs=%[2]s", strings.Join(dirs, ","), node.Static("log.dirs"))
}
