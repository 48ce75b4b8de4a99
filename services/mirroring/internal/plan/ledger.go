package plan

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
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
	// Taken is set if the source was once a mirror of this cluster. It has the entries of the source's own ledger (report.Revoked.Taken), and so
	// the rights and values that the source copied from here.
	Taken map[string]string
	Roles Roles
}

// taken returns what the source has taken from this cluster under a key of the ledger.
func (a Access) taken(key string) string { return a.Taken[a.Link.Prefix.CutFromText(key)] }

// Created returns what a link has made here or at its source, and so may remove.
func Created(image metadata.Reader, link *mirror.Link) map[string]string {
	return metadata.LedgerOf(image, link.Name).Entries()
}

// AllEnded reports whether all of a link's mirrors have ended. Nothing follows then, because the source is about to be taken apart.
func (all Mirrors) AllEnded() bool { return len(all) > 0 && len(all.Running()) == 0 }

// LedgerPlan is the part that the plans for ACLs, quotas and group configs have in common: the changes to the link's ledger, and what to report.
// StoreBefore is written to the ledger before the plan is carried out, and StoreAfter afterwards, so that a crash in between leaves nothing that
// the link has made but does not know. An empty value removes its entry.
type LedgerPlan struct {
	StoreBefore, StoreAfter map[string]string
	Skipped                 map[string]string
	// Unselected names what the source has and the link does not select.
	Unselected []string
	// Users are those that have something which follows.
	Users map[string]bool

	created map[string]string
	taken   func(key string) string
	primary bool
}

func (a Access) newLedger() LedgerPlan {
	return LedgerPlan{
		StoreBefore: map[string]string{}, StoreAfter: map[string]string{}, Skipped: map[string]string{}, Users: map[string]bool{},
		created: Created(a.Image, a.Link), taken: a.taken, primary: a.Roles.Primary,
	}
}

// hasSet reports whether a setting's local value is one that the link has written, or that the source has taken from here. Any other value is an
// operator's override, and stays. A ledger entry lists its values URL-escaped, with spaces between them.
func (l LedgerPlan) hasSet(key, local string) bool {
	values := strings.Fields(l.created[key] + " " + l.taken(key))
	return slices.Contains(values, url.QueryEscape(local))
}

// follow reports whether a setting must be given the source's value. Local is empty if it has none here.
func (l LedgerPlan) follow(key, name, value, local string) bool {
	switch {
	case len(key)+len(value) > maxKeyBytes:
		l.Skipped[name] = "it is too long"
	case local == value:
	case local != "" && !l.hasSet(key, local):
		l.Skipped[name] = "it is set to " + local + " here"
	case l.primary:
		l.Skipped[name] = "the source has " + value + " and this cluster " + cmp.Or(local, "none") + "; it follows" + untilSwap
	default:
		// While a quota changes from 100 to 200, the ledger has "200 100". After a crash, neither value is then taken for an override.
		l.StoreAfter[key] = url.QueryEscape(value)
		l.StoreBefore[key] = strings.TrimSpace(l.StoreAfter[key] + " " + url.QueryEscape(local))
		return true
	}
	return false
}

// unfollow reports whether a setting that the link has written, and that the source lacks, must be removed.
func (l LedgerPlan) unfollow(key, name, local string) bool {
	isOwn := l.hasSet(key, local)
	if isOwn && l.primary {
		l.Skipped[name] = "the source has none and this cluster " + local + "; it is removed" + untilSwap
		return false
	}
	l.StoreAfter[key] = ""
	return isOwn
}

// noteMissing lists a setting that the source was to take from here, and lacks. It stays, because the source may have refused it.
func (l LedgerPlan) noteMissing(key, name, local string) {
	if local != "" && l.created[key] == "" {
		l.Skipped[name] = l.onlyHere()
	}
}

// onlyHere is the reason for what a source that has taken over from this cluster lacks. In a primary it still applies.
func (l LedgerPlan) onlyHere() string {
	if l.primary {
		return "only this cluster has it, and keeps it while it is the primary"
	}
	return "only this cluster has it; delete it unless it is to apply here again"
}
