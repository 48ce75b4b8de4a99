//go:build !linux

package footprint

// ReleaseStartupPages does nothing on this system.
func ReleaseStartupPages() {}
