// Package space keeps a full disk from becoming a failed one. As a volume fills, its Level tells writers to stop, the least
// important ones first. If something else takes the remaining space, writes in progress use a reserve, and then wait.
//
// It owns the thresholds, the reserve and delayed file removals. It must never know what a log or a replica is.
package space

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
)

// Level is how full a volume is, measured against its floor: the free space that log.dir.min.free.bytes asks for. Each level includes the
// restrictions of those before it.
type Level int32

// The levels.
const (
	// Normal restricts nothing.
	Normal Level = iota
	// Low is below the floor: clients may not produce.
	Low
	// Critical is below half of the floor: followers replicate only internal topics.
	Critical
	// Exhausted leaves only half of the reserve, for the small writes that deletions need: nothing is appended.
	Exhausted
)

const (
	maxDefaultFloorBytes = 256 << 20
	// minDefaultFloorBytes covers the appends that are in progress when the floor is reached.
	minDefaultFloorBytes = 16 << 20
	maxReserveBytes      = 32 << 20
	// reserveSteps is the number of parts in which the reserve is released, since another program may take each of them.
	reserveSteps = 8
	// removalsAtOnce bounds the threads in system calls when thousands of replicas were deleted together.
	removalsAtOnce = 2
)

// Usage is a measurement of a volume.
type Usage struct {
	// Total, Free and Floor are in bytes.
	Total, Free, Floor int64
	// Inodes is 0 if the file system has no limit.
	Inodes, FreeInodes int64
}

func defaultFloor(total int64) int64 {
	return min(max(total/20, minDefaultFloorBytes), maxDefaultFloorBytes, total/4)
}

func (u Usage) reserveBytes() int64 { return min(defaultFloor(u.Total)/4, maxReserveBytes) }

// margin is how much is written between measurements, and how far above a threshold its restriction is lifted.
func (u Usage) margin() int64 { return u.reserveBytes() / 4 }

// level returns the level that follows the current one, given the bytes still held in reserve.
func (u Usage) level(current Level, reserved int64) Level {
	// A level that has been reached is left only a margin above its threshold, so that it does not flap.
	below := func(l Level, threshold int64) bool {
		return u.Free < threshold || current >= l && u.Free-u.margin() < threshold
	}
	switch {
	case u.Total == 0: // Some network file systems report no size.
		return Normal
	case below(Exhausted, u.reserveBytes()/2-reserved):
		return Exhausted
	case below(Critical, u.Floor/2), u.FreeInodes < u.inodeFloor()/4:
		return Critical
	case below(Low, u.Floor), u.LacksInodes():
		return Low
	}
	return Normal
}

// Volume tracks the free space of one log directory. It is safe for concurrent use.
type Volume struct {
	path  string
	level atomic.Int32
	usage atomic.Pointer[Usage]
	// credit is how many bytes may be written before the next measurement.
	credit atomic.Int64
	// blocked counts the writes that wait for space.
	blocked atomic.Int32
	// creating counts the logs between BeginLog and EndLog.
	creating atomic.Int64

	mu           sync.Mutex
	minFreeBytes int64
	// reserve is an unlinked file of reserved bytes, so no crash leaves it behind; nil until there is room for it.
	reserve  vfs.File
	reserved int64
	// spareFiles are unlinked files that reserve inodes.
	spareFiles []vfs.File

	removalsMu sync.Mutex
	removals   map[*time.Timer]removal
	removing   chan struct{}
}

// removal is a delayed removal of files.
type removal struct {
	owner string
	run   func()
}

// New returns the volume of a directory. It is Normal until the first Refresh.
func New(path string) *Volume {
	v := &Volume{path: path, minFreeBytes: -1, removals: map[*time.Timer]removal{}, removing: make(chan struct{}, removalsAtOnce)}
	v.usage.Store(&Usage{})
	return v
}

// Level is cheap enough to call for each append.
func (v *Volume) Level() Level { return Level(v.level.Load()) }

// IsNearlyFull reports whether producers are refused, or soon will be: less than twice the floor is free.
func (v *Volume) IsNearlyFull() bool {
	u := v.Usage()
	return v.Level() > Normal || u.Total > 0 && u.Free/2 < u.Floor
}

// Blocked reports whether writes are waiting for space.
func (v *Volume) Blocked() bool { return v.blocked.Load() > 0 }

// Usage returns the last measurement.
func (v *Volume) Usage() Usage { return *v.usage.Load() }

// Refresh applies log.dir.min.free.bytes and measures the volume. It then refills the reserve, or, if space is short, runs the
// delayed removals.
func (v *Volume) Refresh(minFreeBytes int64) {
	v.mu.Lock()
	v.minFreeBytes = minFreeBytes
	v.mu.Unlock()
	v.measure()
	if v.Level() == Normal {
		v.fillReserve()
	} else {
		v.RemoveNow()
	}
}

func (v *Volume) measure() {
	v.mu.Lock()
	defer v.mu.Unlock()
	var u Usage
	u.Total, u.Free, _ = vfs.Space(v.path) // A directory that cannot be measured fails at its next checkpoint.
	u.Inodes, u.FreeInodes = inodes(v.path)
	u.Floor = max(v.minFreeBytes, u.reserveBytes())
	if v.minFreeBytes < 0 {
		u.Floor = defaultFloor(u.Total)
	}
	level := u.level(v.Level(), v.reserved)
	if v.Blocked() {
		level = Exhausted // A quota does not show in the free bytes.
	}
	v.usage.Store(&u)
	v.level.Store(int32(level))
	v.credit.Store(cmp.Or(u.margin(), maxReserveBytes))
}

// wrote counts written bytes, because a fast writer can use up the floor between two calls of Refresh.
func (v *Volume) wrote(bytes int64) {
	if v.credit.Add(-bytes) < 0 {
		v.measure()
	}
}

// fillReserve is best effort: without a reserve, writes wait sooner.
func (v *Volume) fillReserve() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.fillInodeReserve()
	u := v.Usage()
	want := u.reserveBytes()
	if v.reserved >= want || u.Free-2*want < u.Floor {
		return
	}
	if v.reserve == nil {
		f, err := v.unlinkedFile()
		if err != nil {
			return
		}
		v.reserve = f
	}
	if v.reserve.Reserve(want) == nil && v.reserve.Truncate(want) == nil {
		v.reserved = want
	}
}

// releaseReserve frees a part of the reserve, and reports whether there was one.
func (v *Volume) releaseReserve() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.releaseInode() {
		return true
	}
	if v.reserved == 0 {
		return false
	}
	v.reserved = max(0, v.reserved-cmp.Or(v.Usage().reserveBytes()/reserveSteps, v.reserved))
	// A journaling file system reuses the blocks only after it has committed the truncation.
	return v.reserve.Truncate(v.reserved) == nil && v.reserve.Sync() == nil
}

// Close frees the reserve.
func (v *Volume) Close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.reserve != nil {
		_ = v.reserve.Close()
		v.reserve = nil
		v.reserved = 0
	}
	for _, f := range v.spareFiles {
		_ = f.Close()
	}
	v.spareFiles = nil
}

// RemoveAfter runs a removal of an owner's files after a delay, or sooner if space gets short.
func (v *Volume) RemoveAfter(owner string, delay time.Duration, remove func()) {
	v.removalsMu.Lock()
	defer v.removalsMu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		v.removalsMu.Lock()
		delete(v.removals, timer)
		v.removalsMu.Unlock()
		v.removing <- struct{}{}
		defer func() { <-v.removing }()
		remove()
	})
	v.removals[timer] = removal{owner, remove}
}

// RemoveNow runs the delayed removals.
func (v *Volume) RemoveNow() {
	v.RemoveNowOf(func(string) bool { return true })
	v.measure()
}

// RemoveNowOf runs the delayed removals of some owners.
func (v *Volume) RemoveNowOf(selected func(owner string) bool) {
	var due []func()
	v.removalsMu.Lock()
	for timer, r := range v.removals {
		if selected(r.owner) && timer.Stop() {
			delete(v.removals, timer)
			due = append(due, r.run)
		}
	}
	v.removalsMu.Unlock()
	for _, run := range due {
		run()
	}
}
