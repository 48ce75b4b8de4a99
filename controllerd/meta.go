package controllerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/metaproperties"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// lockFile locks other processes, including Apache Kafka, out of a directory.
const lockFile = ".lock"

// ifDamaged ends an error that a mix-up of directories would explain as well as damage.
const ifDamaged = "; if the file is damaged, see docs/runbooks/controller-disk-lost.md"

// metaProperties identifies the owner of a metadata log directory.
type metaProperties struct {
	clusterID   string
	nodeID      int32
	directoryID uuid.UUID
}

// loadMetaProperties reads a directory's properties, or generates them on first start.
func loadMetaProperties(dir string, nodeID int32) (metaProperties, error) {
	m := metaProperties{nodeID: nodeID, directoryID: uuid.Random()}
	path := filepath.Join(dir, metaproperties.FileName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return m, fmt.Errorf("metadata.log.dir: %w", err)
	}
	values := metaproperties.Values(data)
	m.clusterID = values["cluster.id"]
	if value, ok := values["version"]; ok && value != "1" {
		return m, fmt.Errorf("%s: version %q is not known, expected 1%s", path, value, ifDamaged)
	}
	if value, ok := values["node.id"]; ok {
		id, err := strconv.ParseInt(value, 10, 32)
		if err != nil || int32(id) != nodeID {
			return m, fmt.Errorf("%s belongs to node %s, but node.id is %d%s", dir, value, nodeID, ifDamaged)
		}
	}
	if value, ok := values["directory.id"]; ok {
		m.directoryID, err = uuid.Parse(value)
		if err != nil {
			return m, fmt.Errorf("%s: directory.id: %w%s", path, err, ifDamaged)
		}
	}
	return m, nil
}

// store writes the file atomically.
func (m metaProperties) store(dir string) error {
	text := "#\n" + metaproperties.Text(m.clusterID, m.nodeID, m.directoryID)
	if err := vfs.WriteFileAtomically(vfs.OS{}, filepath.Join(dir, metaproperties.FileName), []byte(text), true); err != nil {
		return fmt.Errorf("write meta.properties: %w", err)
	}
	return nil
}
