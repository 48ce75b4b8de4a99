package logdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/metaproperties"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/stall"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

const (
	metaFile          = metaproperties.FileName
	cleanShutdownFile = ".kafka_cleanshutdown"
	lockFile          = ".lock"
)

// noEpoch is the broker epoch of a node whose last shutdown was not clean.
const noEpoch int64 = -1

// meta is the contents of meta.properties, version 1: whose directory this is.
type meta struct {
	clusterID string
	nodeID    int32
	directory uuid.UUID
}

// readMeta returns false for a directory that has no identity yet.
func readMeta(dir string) (meta, bool, error) {
	path := filepath.Join(dir, metaFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return meta{}, false, nil
	}
	if err != nil {
		return meta{}, false, err
	}
	m, err := parseMeta(data)
	if err != nil {
		return meta{}, false, fmt.Errorf("%s: %w", path, err)
	}
	return m, true, nil
}

// InUse reports whether a directory belongs to a node or holds replicas.
func InUse(path string) bool {
	_, known, err := readMeta(path)
	found, _ := (&Dir{path: path}).list()
	return known || err != nil || len(found.replicas) > 0
}

func parseMeta(data []byte) (meta, error) {
	values := metaproperties.Values(data)
	var m meta
	if values["version"] == "" || textsum.Check(data) != nil {
		return m, errDamaged
	}
	id := values["node.id"]
	switch v := values["version"]; v {
	case "1":
	case "0":
		id = values["broker.id"]
	default:
		return m, fmt.Errorf("version %q is not known", v)
	}
	n, err := strconv.ParseInt(id, 10, 32)
	if err != nil {
		return m, fmt.Errorf("node.id: %w", err)
	}
	m.nodeID = int32(n)
	m.clusterID = values["cluster.id"]
	if d := values["directory.id"]; d != "" {
		m.directory, err = uuid.Parse(d)
		if err != nil {
			return m, fmt.Errorf("directory.id: %w", err)
		}
	}
	return m, nil
}

func writeMeta(dir string, m meta) error {
	text := metaproperties.Text(m.clusterID, m.nodeID, m.directory) + "#\n"
	return vfs.WriteFileAtomically(vfs.OS{}, filepath.Join(dir, metaFile), textsum.Add([]byte(text)), true)
}

// MendIdentity writes meta.properties again if it is damaged, and reports whether it was. A missing one means that the disk is gone.
func (d *Dir) MendIdentity() (bool, error) {
	defer d.watch.Begin(stall.Read).End()
	if _, _, err := readMeta(d.path); !errors.Is(err, errDamaged) {
		return false, err
	}
	return true, writeMeta(d.path, meta{clusterID: d.clusterID, nodeID: d.nodeID, directory: d.id})
}

// cleanShutdown is the contents of the file that a clean shutdown leaves behind.
type cleanShutdown struct {
	Version     int   `json:"version"`
	BrokerEpoch int64 `json:"brokerEpoch"`
	// HasFirstSegments means that this shutdown has written FirstSegmentFile.
	HasFirstSegments bool `json:"hasFirstSegments,omitempty"`
}

// takeCleanShutdown reports whether the last shutdown was clean, and in which broker epoch. The file is removed: a crash while
// the logs are being opened is not a clean shutdown.
func takeCleanShutdown(dir string) (marker cleanShutdown, clean bool, err error) {
	marker.BrokerEpoch = noEpoch
	path := filepath.Join(dir, cleanShutdownFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return marker, false, nil
	}
	if err != nil {
		return marker, false, err
	}
	if json.Unmarshal(data, &marker) != nil {
		// An empty file from an old version also marks a clean shutdown, but has no epoch.
		marker = cleanShutdown{BrokerEpoch: noEpoch}
	}
	return marker, true, os.Remove(path)
}

func writeCleanShutdown(dir string, marker cleanShutdown) error {
	data, err := json.Marshal(marker)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomically(vfs.OS{}, filepath.Join(dir, cleanShutdownFile), data, true)
}
