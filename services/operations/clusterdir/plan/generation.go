package plan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// Several people may have a copy of the folder, and an older copy would undo what a newer one has deployed. So each set of files that is
// deployed is a generation. The machines remember the last one, and the folder all that have led to its own. A copy that does not know a
// machine's generation has missed a change.
//
// An id follows from the files and from the id before it. For example, two copies of generation 4 that make different edits both get the
// number 5, but different ids, and whichever comes second is refused.

// generationsFile is not part of the state, because release 1.1 drops what it does not know from that.
const generationsFile = secretsDir + "/generations.json"

// Generation is one set of files.
type Generation struct {
	Number int    `json:"number"`
	ID     string `json:"id"`
	// Contents is a checksum of all files.
	Contents string `json:"contents"`
	// Credentials are the paths of those among them, separated by commas, so that a copy which lacks some can delete them.
	Credentials string `json:"credentials,omitempty"`
}

// lineage is the folder's generation, with the ids of the earlier ones.
type lineage struct {
	Generation
	Earlier []string `json:"earlier"`
}

func readLineage(folder Files) (l lineage, _ error) {
	if !folder.has(generationsFile) {
		return l, nil
	}
	if err := json.Unmarshal(folder[generationsFile], &l); err != nil {
		return l, fmt.Errorf("%s is damaged, so restore it from your backup, or delete it and add --accept-old-folder: %w", generationsFile, err)
	}
	return l, nil
}

func (l lineage) write() Write {
	text, _ := json.MarshalIndent(l, "", "  ") // It has only strings and numbers.
	return Write{Path: generationsFile, Data: text}
}

func (l lineage) knows(g Generation) bool { return g.ID == l.ID || slices.Contains(l.Earlier, g.ID) }

// successor returns the generation that follows this one and some others.
func (l lineage) successor(contents string, others ...Generation) lineage {
	next := lineage{Earlier: slices.Clone(l.Earlier)}
	for _, g := range append(others, l.Generation) {
		next.Number = max(next.Number, g.Number+1)
		if g.ID != "" && !slices.Contains(next.Earlier, g.ID) {
			next.Earlier = append(next.Earlier, g.ID)
		}
	}
	next.Contents = contents
	next.ID = shortSum(next.Earlier, contents)
	return next
}

func shortSum(values ...any) string {
	text, _ := json.Marshal(values) // It sorts the keys of maps.
	return sum(text)[:16]
}

// deployed returns the generation that a machine of this cluster remembers.
func (r *rollout) deployed(host string) (g Generation, found bool) {
	g, found = r.site.Generations[host]
	return g, found && r.trustsUs(host) && r.hasRun()
}

// nextLineage returns the generation of this run. It follows the machines' too, so that no other copy undoes a run that the operator has forced.
func (r *rollout) nextLineage() lineage {
	contents := shortSum(r.next.Sums)
	unknown := r.unknownGenerations()
	switch {
	case len(unknown) == 0 && contents == r.lineage.Contents:
		return r.lineage
	case len(unknown) > 0 && !slices.ContainsFunc(unknown, func(g Generation) bool { return g != unknown[0] || g.Contents != contents }):
		// Another copy has deployed the same files, so this one joins its generation.
		return lineage{unknown[0], r.lineage.successor(contents).Earlier}
	}
	next := r.lineage.successor(contents, unknown...)
	next.Credentials = strings.Join(lists.Filter(sortedKeys(r.generated), isMachinesCredentials), ",")
	return next
}

// othersCredentials returns those that another copy of the folder has brought to the machines, and that this one lacks.
func (r *rollout) othersCredentials() []string {
	if r.isRebuilt() { // It may only have forgotten them.
		return nil
	}
	brought := lists.Flat(r.unknownGenerations(), func(g Generation) []string { return lists.Split(g.Credentials) })
	return lists.Filter(brought, func(path string) bool {
		return isMachinesCredentials(path) && !r.generated.has(path) && slices.Contains(r.hosts(), hostOf(path))
	})
}

func (r *rollout) unknownGenerations() []Generation {
	return lists.Filter(lists.Pick(r.hosts(), r.deployed), func(g Generation) bool { return !r.lineage.knows(g) })
}

// isRebuilt reports whether the folder was made from the machines, and has not deployed anything since.
func (r *rollout) isRebuilt() bool { return r.last.Adopted && r.lineage.ID == "" }

// confirmOldFolder demands --accept-old-folder if the machines were changed from another copy.
func (r *rollout) confirmOldFolder() error {
	if r.AcceptOldFolder || r.isRebuilt() {
		return nil
	}
	for _, host := range r.hosts() {
		g, found := r.deployed(host)
		if !found || r.lineage.knows(g) || g.Contents == shortSum(r.next.Sums) {
			continue
		}
		how := fmt.Sprintf("%s has the files of generation %d, and this folder only knows generation %d", host, g.Number, r.lineage.Number)
		if g.Number <= r.lineage.Number {
			how = fmt.Sprintf("%s has another generation %d of the files than this folder, so two copies were changed separately", host, g.Number)
		}
		return fmt.Errorf("the machines were changed from another copy of the folder: %s. Use that copy, and repeat your edits there. "+
			"To undo its changes, as the preview shows them, add --accept-old-folder", how)
	}
	return nil
}

// mark gives the machines the run's generation, before anything else changes there.
func (r *rollout) mark() []Step {
	g := r.nextLineage().Generation
	hosts := lists.Filter(hostsOf(r.wanted), func(host string) bool { return r.site.Generations[host] != g })
	if len(hosts) == 0 || !r.Deploys {
		return nil
	}
	return []Step{{Kind: Mark, Hosts: hosts, Generation: g}}
}
