package clustertime

import (
	"time"
	"unsafe"
)

// timeLayout is that of time.Time, in which ext is the monotonic reading if there is one. TestWithDate fails if Go changes that.
type timeLayout struct {
	_   uint64
	ext int64
	_   *time.Location
}

// withDate returns what time.Now would have returned in place of now, had the system's clock shown a date.
//
// Package time can only move both readings together. Each correction of the date would then end all sessions, or stall all timers.
func withDate(now, date time.Time) time.Time {
	moved := now.Add(date.Round(0).Sub(now))
	if hasMonotonic := moved != moved.Round(0); hasMonotonic { // Equal ignores what this asks for.
		(*timeLayout)(unsafe.Pointer(&moved)).ext = (*timeLayout)(unsafe.Pointer(&now)).ext //nolint:gosec // TestWithDate checks the layout.
	}
	return moved
}
