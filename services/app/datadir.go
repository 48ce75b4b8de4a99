package app

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metaproperties"
)

// The folders of the directory in which `chancery all` keeps what no setting gives a place.
const (
	logsFolder        = "data"
	metadataFolder    = "metadata"
	remoteFolder      = "remote"
	credentialsFolder = "credentials"
)

// dataDir returns that directory. With log directories in the settings and no --data, a new cluster uses the first of them, as Kafka
// does. A cluster that was created in the default of --data, below the working directory, stays there.
func dataDir(s *config.Settings, f AllFlags) (string, error) {
	_, plural := s.Get("log.dirs")
	if dir, singular := s.Get(string(configdef.LogDir)); singular && !plural && !f.DirGiven &&
		(exists(dir, metadataFolder) || !exists(f.Dir, logsFolder)) {
		s.Set("log.dirs", dir, s.Where(string(configdef.LogDir)))
		plural = true
	}
	logDirs := configdef.LogDirs.Of(s.Node())
	if f.DirGiven || !plural || len(logDirs) == 0 {
		return f.Dir, nil
	}
	var cluster string
	for _, dir := range logDirs {
		if cluster == "" {
			cluster = clusterOf(dir)
		}
	}
	inDefault := clusterOf(filepath.Join(f.Dir, metadataFolder))
	found := slices.IndexFunc(logDirs, func(dir string) bool { return exists(dir, metadataFolder) })
	_, placed := s.Get("metadata.log.dir")
	switch {
	case placed && !exists(logDirs[0], remoteFolder) && exists(f.Dir, remoteFolder):
		return f.Dir, nil
	case placed:
		return logDirs[0], nil
	case cluster != "" && cluster == inDefault:
		return f.Dir, nil
	case found >= 0:
		return logDirs[found], nil
	case cluster == "" && inDefault != "" && inDefault != clusterOf(filepath.Join(f.Dir, logsFolder)):
		return f.Dir, nil // The cluster has lost its log directories.
	case cluster != "":
		elsewhere, _ := filepath.Abs(filepath.Join(f.Dir, metadataFolder))
		return "", fmt.Errorf("log.dirs (%s) belong to the cluster %s, whose metadata is neither in %s nor in %s; "+
			"start from the directory where the cluster was created, or set metadata.log.dir to its metadata",
			s.Where("log.dirs"), cluster, filepath.Join(logDirs[0], metadataFolder), elsewhere)
	}
	return logDirs[0], nil
}

// clusterOf returns the cluster that a directory belongs to; empty if it does not say. The service that opens it reports why.
func clusterOf(dir string) string { return metaProperty(dir, "cluster.id") }

func metaProperty(dir, key string) string {
	meta, _ := config.Read(filepath.Join(dir, metaproperties.FileName), nil)
	if meta == nil {
		return ""
	}
	return meta.Map()[key]
}

func exists(dir, folder string) bool {
	_, err := os.Stat(filepath.Join(dir, folder))
	return err == nil
}
