package plan

import (
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/lib/metadata"
)

// maxKeyBytes is the longest key that mirror.Remember takes.
const maxKeyBytes = 4000

// Access is what the decisions about ACLs, quotas and the configs of groups need.
type Access struct {
	Image   metadata.Reader
	Link    *mirror.Link
	Mirrors Mirrors
	// Selects applies the link's selection of ACLs, of quotas or of groups.
	Selects func(name string) bool
	// Taken is the report.Revoked.Taken of a source that has ended a mirror of this cluster.
	Taken map[string]string
	// Reversed is set if the link mirrors a topic that the source has taken over from here. Until then this cluster may still be the
	// primary, whose standby has only tried a failover, so its quotas and configs stay.
	Reversed bool
}

// taken returns what the source has taken from this cluster under a key of the ledger.
func (a Access) taken(key string) string { return a.Taken[a.Link.Prefix.CutFromText(key)] }

// Created returns what a link has made here or at its source, and so may remove.
func Created(image metadata.Reader, link *mirror.Link) map[string]string {
	return image.Config(metadata.ResourceMirror, mirror.CreatedResource(link.Name))
}

// Over reports whether all of a link's mirrors have ended. Nothing follows then, because the source is about to be taken apart.
func (all Mirrors) Over() bool { return len(all) > 0 && len(all.Running()) == 0 }

// Ledger is the part of a plan that is about the link itself. Remember is stored before the plan is carried out and Settle after it,
// so that a crash in between leaves nothing that the link has made but does not know.
type Ledger struct {
	Remember, Settle map[string]string
	Skipped          map[string]string
	// Unselected names what the source has and the link does not select.
	Unselected []string
	// Users are those that have something which follows.
	Users map[string]bool

	created map[string]string
	taken   func(key string) string
	// reversed is Access.Reversed.
	reversed bool
}

func (a Access) newLedger() Ledger {
	return Ledger{
		Remember: map[string]string{}, Settle: map[string]string{}, Skipped: map[string]string{}, Users: map[string]bool{},
		created: Created(a.Image, a.Link), taken: a.taken, reversed: a.Reversed,
	}
}

// hasSet reports whether a setting's local value is one that the link has written, or that the source has taken from here.
// Any other is an override, and stays.
func (l Ledger) hasSet(key, local string) bool {
	values := strings.Fields(l.created[key])
	if l.reversed {
		values = append(values, strings.Fields(l.taken(key))...)
	}
	return slices.Contains(values, url.QueryEscape(local))
}

// follow reports whether a setting must be given the source's value. Local is empty if it has none here.
func (l Ledger) follow(key, name, value, local string) bool {
	switch {
	case len(key)+len(value) > maxKeyBytes:
		l.Skipped[name] = "it is too long"
	case local == value:
	case local != "" && !l.hasSet(key, local):
		l.Skipped[name] = "it is set to " + local + " here"
	default:
		l.Settle[key] = url.QueryEscape(value)
		l.Remember[key] = strings.TrimSpace(l.Settle[key] + " " + url.QueryEscape(local))
		return true
	}
	return false
}
