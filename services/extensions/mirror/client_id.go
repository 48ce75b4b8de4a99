package mirror

import "strings"

const clientIDPrefix = "chancery-mirror-"

// ClientID is what a link calls itself at its source, where a quota can name it.
func (l *Link) ClientID() string { return clientIDPrefix + l.Name }

// IsClientID reports whether a client is another cluster's link.
func IsClientID(id string) bool { return strings.HasPrefix(id, clientIDPrefix) }
