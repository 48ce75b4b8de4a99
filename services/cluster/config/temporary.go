package config

import "strings"

// IsTemporary reports whether a clean, absolute path lies in /tmp or /var/tmp. The packaged unit has its own of both, and systemd
// erases them whenever the service stops.
func IsTemporary(path string) bool {
	return strings.HasPrefix(path+"/", "/tmp/") || strings.HasPrefix(path+"/", "/var/tmp/")
}
