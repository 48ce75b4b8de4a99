package etcdlog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/controllerd/internal/metalog"
)

// Damaged wraps evidence that a controller's files are damaged.
func Damaged(dir string, evidence error) error {
	return fmt.Errorf("the controller's files in %s are damaged; see docs/runbooks/controller-disk-lost.md: %w", dir, evidence)
}

// contents is what checkFiles learns from the database.
type contents struct {
	keys store
	// applied is the index of the last Raft entry that the database includes.
	applied   uint64
	clusterID string
}

// checkFiles finds the damage that would make etcd crash, hang or serve something wrong. etcd trusts its database, and crashes in ways that
// cannot be caught if it is damaged, so this runs before etcd starts. It checks the structure of the pages, the checksum of each batch, the
// cluster id, and whether the write-ahead log reaches as far as the database. clusterID may be empty.
func checkFiles(dir, clusterID string) error {
	path := datadir.ToBackendFileName(dir)
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return err // etcd fills an empty database from its log, or says that it cannot.
	}
	c := contents{keys: store{prefix: embeddedPrefix}}
	if err := walkPages(file, info.Size(), c.note); err != nil {
		return Damaged(dir, fmt.Errorf("%s: %w", path, err))
	}
	if clusterID != "" && c.clusterID != "" && c.clusterID != clusterID {
		return Damaged(dir, fmt.Errorf("its log belongs to the cluster %q, but meta.properties says %q", c.clusterID, clusterID))
	}
	if c.applied == 0 {
		return nil
	}
	// etcd would take the entries after a shortened log for ones that it has applied already, and skip them.
	last, err := lastEntry(datadir.ToWALDir(dir))
	if err == nil && last < c.applied {
		err = fmt.Errorf("it ends at entry %d, but entry %d was applied", last, c.applied)
	}
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return Damaged(dir, fmt.Errorf("%s: %w", datadir.ToWALDir(dir), err))
	}
	return err
}

// note checks one key of etcd's database, and takes what checkFiles needs from it. The bucket "key" has the stored keys and values, by
// revision.
func (c *contents) note(bucket string, key, value []byte) error {
	switch {
	case bucket == "key":
		return c.noteRevision(key, value)
	case bucket == "members" && !json.Valid(value):
		return errors.New("a member is malformed")
	case bucket == "meta" && string(key) == "consistent_index":
		if len(value) != 8 {
			return errors.New("the index of the last entry is malformed")
		}
		c.applied = binary.BigEndian.Uint64(value)
	}
	return nil
}

// revisionBytes is the length of a revision: two longs around an underscore. A deletion has one more byte.
const revisionBytes = 17

// noteRevision checks one version of a stored key. If that is a batch of the metadata log, it must decode, and be under the key of its
// offset.
func (c *contents) noteRevision(revision, value []byte) error {
	var kv mvccpb.KeyValue
	if n := len(revision); n != revisionBytes && n != revisionBytes+1 || revision[8] != '_' || revision[0]|revision[9] >= 0x80 ||
		proto.Unmarshal(value, &kv) != nil || !bytes.HasPrefix(kv.GetKey(), []byte(c.keys.prefix)) {
		return fmt.Errorf("revision %x is malformed", revision)
	}
	key := string(kv.GetKey())
	if len(revision) > revisionBytes {
		return nil
	}
	if key == c.keys.key("ctl/cluster") {
		c.clusterID = string(kv.GetValue())
	}
	switch b, err := metalog.DecodeBatch(kv.GetValue()); {
	case err == nil && key != c.keys.logKey(b.BaseOffset):
		return fmt.Errorf("the batch at offset %d is stored as %q", b.BaseOffset, key)
	case err != nil && bytes.HasPrefix(kv.GetKey(), []byte(c.keys.key("log/"))):
		return fmt.Errorf("%q: %w", key, err)
	}
	return nil
}

// lastEntry returns the index at which a write-ahead log ends. A torn last write is no error.
func lastEntry(dir string) (last uint64, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), dir)
	if err != nil {
		return 0, err
	}
	if len(snapshots) == 0 {
		return 0, errors.New("its beginning is missing")
	}
	start := snapshots[len(snapshots)-1]
	w, err := wal.OpenForRead(zap.NewNop(), dir, start)
	if err != nil {
		return 0, err
	}
	defer w.Close()
	_, _, entries, err := w.ReadAll()
	if len(entries) == 0 {
		return start.GetIndex(), err
	}
	return entries[len(entries)-1].GetIndex(), err
}
