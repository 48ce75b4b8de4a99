package logdir

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/storaged/internal/stall"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// The names of the offset checkpoints at the root of a log directory.
const (
	HighWatermarkFile = "replication-offset-checkpoint"
	RecoveryPointFile = "recovery-point-offset-checkpoint"
	LogStartFile      = "log-start-offset-checkpoint"
	CleanerFile       = "cleaner-offset-checkpoint"
	// FirstSegmentFile has the base offset of each log's first segment. It counts only if the marker of a clean shutdown says so, because
	// Kafka and release 1.1 leave it as it is.
	FirstSegmentFile = "first-segment-checkpoint"
)

// checkpointVersion is the first line of every checkpoint.
const checkpointVersion = "0"

// Offsets is the contents of an offset checkpoint.
type Offsets map[kafka.TopicPartition]int64

// errDamaged means that a file can be read, but is not what was written. Its disk may be in order.
var errDamaged = errors.New("the file is damaged")

// ReadOffsets reads a checkpoint; a missing file counts as empty.
func ReadOffsets(path string) (Offsets, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Offsets{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	offsets, err := parseOffsets(data)
	if err != nil {
		return nil, fmt.Errorf("checkpoint %s: %w: %w", path, errDamaged, err)
	}
	return offsets, nil
}

// parseOffsets reads lines: the version, the number of entries, and "topic partition offset" for each. Apache Kafka creates all
// of its checkpoints as empty files, and leaves them empty until there is something to write.
func parseOffsets(data []byte) (Offsets, error) {
	if len(data) == 0 || string(bytes.TrimSpace(data)) == checkpointVersion {
		return Offsets{}, nil
	}
	if err := textsum.Check(data); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(bytes.NewReader(data))
	next := func() string {
		if !lines.Scan() {
			return ""
		}
		return lines.Text()
	}
	if v := next(); v != checkpointVersion {
		return nil, fmt.Errorf("version %q, expected %q", v, checkpointVersion)
	}
	count, err := strconv.Atoi(next())
	if err != nil || count < 0 {
		return nil, fmt.Errorf("the second line is not a number of entries: %w", err)
	}
	offsets := make(Offsets, min(count, len(data)))
	for range count {
		line := next()
		fields := strings.Fields(line)
		if len(fields) != 3 {
			return nil, fmt.Errorf("line %q is not topic, partition and offset", line)
		}
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil {
			return nil, fmt.Errorf("partition in line %q: %w", line, err)
		}
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("offset in line %q: %w", line, err)
		}
		offsets[kafka.TopicPartition{Topic: fields[0], Partition: int32(partition)}] = offset
	}
	if lines.Scan() || lines.Err() != nil {
		return nil, errors.New("more lines than entries")
	}
	return offsets, nil
}

// WriteOffsets replaces a checkpoint atomically: a crash leaves the old or the new one.
func WriteOffsets(fsys vfs.FS, path string, offsets Offsets) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s\n%d\n", checkpointVersion, len(offsets))
	for r, offset := range offsets {
		fmt.Fprintf(&b, "%s %d %d\n", r.Topic, r.Partition, offset)
	}
	data := b.Bytes()
	if len(offsets) > 0 { // Nothing may follow the number of entries on its line.
		data = textsum.Add(data)
	}
	if err := vfs.WriteFileAtomically(fsys, path, data, true); err != nil {
		return fmt.Errorf("write checkpoint: %w", err)
	}
	return nil
}

// Intact reports whether a checkpoint that this run has written with some number of entries is still there, and undamaged.
func (d *Dir) Intact(name string, entries int) bool {
	defer d.watch.Begin(stall.Read).End()
	data, _ := os.ReadFile(d.file(name)) // No data is no checkpoint.
	return textsum.Valid(data) || entries == 0 && string(data) == checkpointVersion+"\n0\n"
}
