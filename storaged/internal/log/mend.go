package log

import (
	"errors"
	"path/filepath"
	"slices"

	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// sideFile is a file of a log that is neither a segment nor an index, such as the leader epoch checkpoint. These files are read only when
// the log is opened, so damage would show too late. While the log is open it knows their right contents, and Mend writes them again.
type sideFile struct {
	name string
	// want is the right contents, unless the file is the producer snapshot at an offset, which has a checksum of its own.
	want     []byte
	snapshot int64
}

const noSnapshot = -1

// sideFiles lists those that must exist. Writer only.
func (l *Log) sideFiles() (files []sideFile) {
	add := func(exists bool, name string, want []byte) {
		if exists {
			files = append(files, sideFile{name, want, noSnapshot})
		}
	}
	add(!l.topicID.IsZero(), partitionMetadataName, encodeTopicID(l.topicID))
	// An epoch without records is written before the next append.
	written := slices.Clone(l.epochs)
	if l.epochsUnwritten {
		written.TruncateFromEnd(l.logEnd)
	}
	add(len(written) > 0, epochCheckpointName, written.Encode())
	add(len(written) > 0 && l.logStart < l.segments[0].base, epochCopyName, written.Encode())
	add(l.purges.Last().Below > 0, purgedName, l.purges.Last().encode())
	add(l.historyMarked, historyMarkerName, nil)
	add(l.losses.Lost(), lostMarkerName, l.losses.encode())
	add(l.losses.LostAll(), lostAllMarkerName, nil)
	for _, offset := range l.snapshots.written() {
		files = append(files, sideFile{name: filepath.Base(l.snapshots.path(offset)), snapshot: offset})
	}
	return files
}

// Mend rewrites the files beside the segments and indexes that are damaged, missing or without a checksum, and returns their names.
// asWriter must run a function as the log's writer, which thus waits only for files that are wrong. It is safe for concurrent use.
func (l *Log) Mend(asWriter func(func() error) error) (mended []string, err error) {
	if l.shortOfSpace() {
		return nil, nil
	}
	var files []sideFile
	err = asWriter(func() error {
		files = l.sideFiles()
		return l.dir.writable()
	})
	if err != nil {
		return nil, err
	}
	// The files are read outside the writer. One that looks wrong may just have been changed, so the writer checks it again.
	for _, suspect := range slices.DeleteFunc(files, l.dir.isIntact) {
		err := asWriter(func() error {
			now := l.sideFiles()
			i := slices.IndexFunc(now, func(f sideFile) bool { return f.name == suspect.name })
			if err := l.dir.writable(); err != nil || i < 0 || l.dir.isIntact(now[i]) {
				return err
			}
			mended = append(mended, suspect.name)
			return l.dir.fail("rewrite "+suspect.name, l.rewrite(now[i]))
		})
		if err != nil {
			return nil, err
		}
	}
	l.ioMu.Lock()
	defer l.ioMu.Unlock()
	if err := l.dir.writable(); err != nil {
		return mended, err
	}
	return mended, l.writeTxnSums()
}

func (l *Log) rewrite(f sideFile) (err error) {
	if f.snapshot != noSnapshot {
		f.want, err = l.ProducersAt(f.snapshot)
		if errors.Is(err, ErrNoSegment) {
			l.logger.Warn("removing a damaged producer snapshot from before the log's start", "offset", f.snapshot)
			return l.snapshots.remove(func(o int64) bool { return o == f.snapshot })
		} else if err != nil {
			return err
		}
	}
	return l.dir.store(f.name, f.want)
}

func (d *directory) isIntact(f sideFile) bool {
	if f.snapshot == noSnapshot {
		return d.holds(f.name, f.want)
	}
	data, _ := d.read(f.name) // No data is no valid snapshot.
	_, err := producerstate.ParseSnapshot(data)
	return err == nil
}
