package clustersettings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// During a rolling upgrade, processes of two releases run side by side. This file knows which release has brought each feature, and finds
// the processes that are too old for it, so that nothing is used before all who need it have it.

// Feature is something that processes can do from some release on.
type Feature int

// The features. Each has a row in the table below.
const (
	// Membership is to run in one cluster with this release.
	Membership Feature = iota
	// NewKeys is to accept the keys that this release has added.
	NewKeys
	// ExposedProducers is to report the producers whose transactions can hang.
	ExposedProducers
	// Trials is to keep what was copied of a tenant while its standby is tried.
	Trials
	// BackupConfirmation is to let no record expire until the restore of a metadata backup is confirmed.
	BackupConfirmation
	// GivenUpDirs is to keep lost log directories from registering again.
	GivenUpDirs
	// FirstStoreAnswer is to say on /readyz that the object store has not answered yet.
	FirstStoreAnswer
	// DroppedGenerations is to restore a table from a recovery point whose own objects compaction has deleted.
	DroppedGenerations
	// TieredTableMirrors is to mirror a compacted topic into the object store.
	TieredTableMirrors
)

// need says who must have a feature, and its first release.
type need struct {
	since    release
	services configdef.Services
	// task completes "is too old to".
	task string
}

func (f Feature) need() need {
	return [...]need{
		Membership:         {release{1, 1}, configdef.AllServices, "run beside this release"},
		NewKeys:            {release{1, 2}, configdef.AllServices, "read this release's keys"},
		ExposedProducers:   {release{1, 2}, configdef.Gateway, "report exposed producers"},
		Trials:             {release{1, 2}, configdef.AllServices, "try a standby"},
		BackupConfirmation: {release{1, 2}, configdef.Storaged | configdef.Tiering, "wait for the confirmation of a restored backup"},
		GivenUpDirs:        {release{1, 2}, configdef.Controllerd | configdef.Gateway, "keep lost directories out"},
		FirstStoreAnswer:   {release{1, 2}, configdef.Tiering, "report that the store has yet to answer"},
		DroppedGenerations: {release{1, 2}, configdef.AllServices, "restore a table from an older generation"},
		TieredTableMirrors: {release{1, 2}, configdef.AllServices, "tier the mirror of a compacted topic"},
	}[f]
}

// release leaves out the rest of a version, so that 1.1.0-rc.1 has what 1.1.0 has.
type release struct{ major, minor int }

func (r release) String() string { return fmt.Sprintf("%d.%d", r.major, r.minor) }

var (
	numbered = regexp.MustCompile(`^v?(\d{1,9})\.(\d{1,9})`)
	// unnumbered matches what releases 0.1 and 0.2 call themselves.
	unnumbered = regexp.MustCompile(`^(unknown|[0-9a-f]{7,}(-dirty)?)$`)
)

// TooOld is the version of a process that shows its age only by what it lacks, such as the Setup of its declaration.
const TooOld = "1.0 or earlier"

// IsMissingIn reports whether a version is known to lack the feature. An empty one is unknown. Any other without a number is that
// of a development build, which has every feature.
func (f Feature) IsMissingIn(version string) bool {
	r, isNumbered := releaseOf(version)
	if !isNumbered {
		return unnumbered.MatchString(version)
	}
	return r.compare(f.need().since) < 0
}

func releaseOf(version string) (r release, isNumbered bool) {
	parts := numbered.FindStringSubmatch(version)
	if parts == nil {
		return r, false
	}
	r.major, _ = strconv.Atoi(parts[1]) // Nine digits fit.
	r.minor, _ = strconv.Atoi(parts[2])
	return r, true
}

func (r release) compare(other release) int {
	return cmp.Or(cmp.Compare(r.major, other.major), cmp.Compare(r.minor, other.minor))
}

// ReleaseOf returns the release of a version, such as 1.1 for 1.1.2; empty if it has no number.
func ReleaseOf(version string) string {
	if r, isNumbered := releaseOf(version); isNumbered {
		return r.String()
	}
	return ""
}

// CompareReleases orders the releases of two versions. It returns 0 if one of them has no number.
func CompareReleases(a, b string) int {
	first, firstIsNumbered := releaseOf(a)
	second, secondIsNumbered := releaseOf(b)
	if !firstIsNumbered || !secondIsNumbered {
		return 0
	}
	return first.compare(second)
}

// newKeys are the keys of files that the last release refuses.
const newKeys = `gateway.config.file`

// LacksKey reports whether a process of some version is known to refuse a key that this release has.
func LacksKey(version, key string) bool {
	return configdef.Matches(newKeys, key) && NewKeys.IsMissingIn(version)
}

// CheckMember returns the refusal of a process whose version is too old for this release's cluster. An unknown one passes.
func CheckMember(who, version string) error {
	if !Membership.IsMissingIn(version) {
		return nil
	}
	need := Membership.need()
	return errcode.PolicyViolation.Errorf("%s has the version %s, which is too old to %s; upgrade all processes to %s first, "+
		"or stop the whole cluster and start it with the new release", who, version, need.task, need.since)
}

// Lack is a process that is not known to have a feature.
type Lack struct {
	metadata.Member
	// Version is empty if the process has not declared it yet.
	Version string
	Fenced  bool
}

// Lacking answers whether all processes have a feature: they do if the result is empty. A fenced process counts, because it may come
// back. So does one whose release is unknown, because it may turn out to be too old.
func (c *Cluster) Lacking(f Feature) (lacking []Lack) {
	for _, p := range c.processes.of(f.need().services) {
		if p.isWhole { // It is the process that asks.
			continue
		}
		if version := c.versionOf(p); version == "" || f.IsMissingIn(version) {
			lacking = append(lacking, Lack{p.Member, version, p.fenced})
		}
	}
	return lacking
}

// versionOf prefers a service's registration, which is there before its declaration.
func (c *Cluster) versionOf(p process) string {
	if version := c.registeredSetup(p.Member).Version; version != "" {
		return version
	}
	return p.Version()
}

// Version returns the version that a file declares; empty for none.
func (f *File) Version() string {
	switch {
	case f == nil:
		return ""
	case f.Setup == nil:
		return TooOld
	}
	return f.Setup.Version
}

// CheckController returns the refusal of a controller that is too old, once it has stored the declaration of a member's run.
// A controller stores only the fields that it knows. Every process sends OpenListeners, which one before release 1.1 drops.
func CheckController(image metadata.Reader, m metadata.Member, incarnation uuid.UUID) error {
	var d declaration
	stored := image.Config(metadata.ResourceSettings, filesResource)[process{Member: m}.key()]
	if json.Unmarshal([]byte(stored), &d) == nil && d.Incarnation == incarnation.String() && d.OpenListeners == nil {
		return OldController()
	}
	return nil
}

// OldController returns the refusal of a controller that is too old.
func OldController() error { return CheckMember("the controller", TooOld) }

// Require refuses a change unless all processes have a feature. The refusal names each of the others, and what to do about it.
func Require(image metadata.Reader, f Feature) error {
	lacking := Read(image).Lacking(f)
	if len(lacking) == 0 {
		return nil
	}
	need := f.need()
	var reasons []string
	for _, l := range lacking {
		reasons = append(reasons, l.explain())
	}
	code := errcode.PolicyViolation
	if !slices.ContainsFunc(lacking, func(l Lack) bool { return l.Version != "" || l.Fenced }) {
		code = errcode.RequestTimedOut // They are starting, and clients retry this code.
	}
	return code.Errorf("it takes release %s to %s, but %s", need.since, need.task, strings.Join(reasons, "; "))
}

func (l Lack) explain() string {
	isForgotten := l.Kind != metadata.Storage && l.Kind != metadata.Voter
	state := "has not declared its release yet"
	if l.Version != "" {
		state = "has the version " + l.Version
	}
	switch {
	case l.Fenced && isForgotten:
		return fmt.Sprintf("%s %s, and is fenced (if it does not come back, the controller forgets it, by default after 15 minutes)", l.Member, state)
	case l.Fenced:
		return fmt.Sprintf("%s %s, and is fenced (start it with the new release, or remove it)", l.Member, state)
	case l.Version == "":
		return fmt.Sprintf("%s %s (try again once it is ready)", l.Member, state)
	}
	return fmt.Sprintf("%s %s (upgrade it first)", l.Member, state)
}
