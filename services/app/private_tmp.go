package app

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// PrivateTmpVariable is set by the packaged unit, whose /tmp and /var/tmp end with each stop of the service.
const PrivateTmpVariable = "CHANCERY_PRIVATE_TMP"

// checkLastingDirs refuses each new data directory that systemd would erase. One that has data starts, because its owner has kept it
// by some other means, and must be able to move it.
func checkLastingDirs(t Target, s *config.Settings) error {
	node := s.Node()
	var errs []error
	check := func(key, dir string, hasData bool) {
		if !hasData && config.IsTemporary(resolved(dir)) {
			errs = append(errs, fmt.Errorf("%s (%s): systemd would erase %s at each restart, because the unit has PrivateTmp; "+
				"expected a directory outside /tmp and /var/tmp, such as one in /var/lib/chancery", key, s.Where(key), dir))
		}
	}
	if t == All || t == Storaged {
		for _, dir := range configdef.LogDirs.Of(node) {
			check("log.dirs", dir, clusterOf(dir) != "")
		}
	}
	if dir := configdef.MetadataLogDir.Of(node); t == All || t == Controllerd {
		check("metadata.log.dir", dir, clusterOf(dir) != "")
	}
	storeKey := configdef.RemoteLogStorageManagerImplPrefix.Of(node) + "dir.path"
	if dir := node.Static(storeKey); (t == All || t == Tiering) && configdef.RemoteLogStorageManagerClassName.Of(node) == "dir" {
		entries, _ := os.ReadDir(dir) // A missing directory has no data.
		check(storeKey, dir, len(entries) > 0)
	}
	return errors.Join(errs...)
}

// resolved returns the absolute path of a directory that need not exist, behind the symbolic links of the part that does.
func resolved(dir string) string {
	dir, _ = filepath.Abs(dir) // Without a working directory, the start fails anyway.
	if config.IsTemporary(dir) || !filepath.IsAbs(dir) {
		return dir
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return target
	}
	return filepath.Join(resolved(filepath.Dir(dir)), filepath.Base(dir))
}
