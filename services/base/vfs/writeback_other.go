//go:build !linux

package vfs

// WriteBack does nothing, because only Linux has the call.
func (OS) WriteBack(Range) {}

// WritingBack reports false.
func (OS) WritingBack(Range) bool { return false }
