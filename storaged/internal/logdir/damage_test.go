package logdir

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka"
)

// eachFlip runs a check with each bit of a file flipped in turn.
func eachFlip(t *testing.T, path string, check func(damaged []byte)) {
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(whole) {
		damaged := bytes.Clone(whole)
		damaged[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, damaged, 0o644); err != nil {
			t.Fatal(err)
		}
		check(damaged)
	}
}

func TestADamagedCheckpointIsRightOrIgnored(t *testing.T) {
	dir := t.TempDir()
	name := kafka.TopicPartition{Topic: "a"}
	path := filepath.Join(dir, LogStartFile)
	if err := WriteOffsets(vfs.OS{}, path, Offsets{name: 40}); err != nil {
		t.Fatal(err)
	}
	eachFlip(t, path, func(damaged []byte) {
		d, _, err := openDir(dir, 1)
		defer d.unlock()
		if _, _, start := d.Checkpointed(name); err != nil || start != 0 && start != 40 || d.Intact(LogStartFile, 1) {
			t.Fatalf("%q gives the log start %d and %v; want 40 or none, no error, and the damage found", damaged, start, err)
		}
	})
}

func TestADamagedIdentityIsRightOrIgnored(t *testing.T) {
	dir := t.TempDir()
	want := meta{clusterID: "c", nodeID: 1, directory: [16]byte{7}}
	if err := writeMeta(dir, want); err != nil {
		t.Fatal(err)
	}
	eachFlip(t, filepath.Join(dir, metaFile), func(damaged []byte) {
		d, got, err := openDir(dir, 1)
		defer d.unlock()
		if err != nil || got != want && got != (meta{}) {
			t.Fatalf("%q gives %+v and %v; want %+v or none, and no error", damaged, got, err, want)
		}
	})
	running := newDir(dir)
	running.clusterID = want.clusterID
	running.nodeID = want.nodeID
	running.id = want.directory
	if err := os.Truncate(filepath.Join(dir, metaFile), 0); err != nil {
		t.Fatal(err)
	}
	mended, err := running.MendIdentity()
	if got, _, _ := readMeta(dir); !mended || err != nil || got != want {
		t.Errorf("got %+v, %v, %v; want %+v written again", got, mended, err, want)
	}
}
