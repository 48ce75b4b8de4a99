//go:build !linux

package cleaner

func lowerPriority() {}

func withExtraProc(pass func()) { pass() }
