package space

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/base/vfs"
)

const (
	// The floor of free inodes is 5% of the volume's, within these bounds.
	minFloorInodes, maxFloorInodes = 48, 1024
	// logInodes is how many a new log takes: its directory, a segment, and small files.
	logInodes = 8
	// reserveInodes are enough for two logs to start a new segment, so that their last one can be deleted.
	reserveInodes = 10
)

// inodes returns how many files a volume can hold and how many more fit; 0 and 0 if it has no limit or cannot be measured.
func inodes(path string) (total, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return 0, 0
	}
	const most = 1 << 62
	return int64(min(uint64(st.Files), most)), int64(min(uint64(st.Ffree), most)) //nolint:unconvert // The types differ between systems
}

// inodeFloor is the number of free inodes below which no log is created. Produce is refused below half of it, so that a topic with
// too many partitions does not stop the others.
func (u Usage) inodeFloor() int64 {
	return min(max(u.Inodes/20, minFloorInodes), maxFloorInodes, u.Inodes/4)
}

// LacksInodes reports whether produce is refused for lack of inodes.
func (u Usage) LacksInodes() bool { return u.FreeInodes < u.inodeFloor()/2 }

// BeginLog reports whether there is room for a new log. If so, EndLog must follow when its files have been created. The
// logs that are open already may each still need a leader epoch checkpoint and a producer snapshot.
func (v *Volume) BeginLog(openLogs int64) bool {
	creating := v.creating.Add(1)
	v.measure()
	if u := v.Usage(); v.Level() < Exhausted && (u.Inodes == 0 || u.FreeInodes-creating*logInodes-2*openLogs >= u.inodeFloor()) {
		return true
	}
	v.EndLog()
	return false
}

// EndLog follows a successful BeginLog.
func (v *Volume) EndLog() { v.creating.Add(-1) }

// fillInodeReserve is best effort. The caller holds the lock.
func (v *Volume) fillInodeReserve() {
	u := v.Usage()
	for u.Inodes > 0 && u.FreeInodes >= u.inodeFloor() && len(v.spareFiles) < reserveInodes {
		f, err := v.unlinkedFile()
		if err != nil {
			return
		}
		v.spareFiles = append(v.spareFiles, f)
	}
}

// releaseInode frees an inode of the reserve if the volume has none left, and reports whether it did. The caller holds the lock.
func (v *Volume) releaseInode() bool {
	last := len(v.spareFiles) - 1
	if total, free := inodes(v.path); last < 0 || total == 0 || free > 0 {
		return false
	}
	_ = v.spareFiles[last].Close() // It is empty.
	v.spareFiles = v.spareFiles[:last]
	return true
}

// unlinkedFile creates a file that no crash leaves behind.
func (v *Volume) unlinkedFile() (vfs.File, error) {
	name := filepath.Join(v.path, ".reserve")
	f, err := vfs.OS{}.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		_ = os.Remove(name)
	}
	return f, err
}
