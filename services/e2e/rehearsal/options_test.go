package rehearsal

import (
	"flag"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

var (
	toolsFlag    = flag.String("tools", "", "the directory into which make has installed the tools; without it the rehearsal is skipped")
	dataFlag     = flag.String("data", "", "an empty directory on a disk, which the caller removes")
	fromFlag     = flag.String("from", "", "the git revision of the release that is upgraded")
	seedFlag     = flag.Uint64("seed", 1, "chooses the order of the events, the node that is killed, and the moments of the restores")
	restoresFlag = flag.Int("restores", 1, "how often the cluster is destroyed and restored")
	skipFlag     = flag.String("without", "", "parts, applications and events to leave out, separated by commas")

	packageFlag     = flag.String("package", "", "the .deb of this tree")
	lastPackageFlag = flag.String("last-package", "", "the .deb of the last release")
)

func tool(path string) string { return filepath.Join(*toolsFlag, path) }

func leftOut() []string { return strings.FieldsFunc(*skipFlag, func(r rune) bool { return r == ',' }) }

func chosen(name string) bool {
	return !slices.Contains(leftOut(), name) && (name != deployPart || !testing.Short())
}

func checkOptions(t testing.TB) {
	if *restoresFlag < 1 {
		t.Fatalf("RESTORES is %d, want at least 1; WITHOUT=restore leaves them out", *restoresFlag)
	}
	names := slices.Sorted(maps.Keys(allApplications()))
	if !slices.ContainsFunc(names, chosen) {
		t.Fatalf("nothing is left to judge; keep one of %s", strings.Join(names, ", "))
	}
	partNames := lists.Map(parts(), func(p part) string { return p.name })
	if !slices.ContainsFunc(partNames, chosen) {
		t.Fatalf("no part is left; keep one of %s, of which the short run has only the first", strings.Join(partNames, ", "))
	}
	names = append(names, partNames...)
	for _, e := range slices.Concat(allEvents(), mistakes()) {
		names = append(names, e.name)
	}
	names = append(names, historyName, "calm", failoverName, restoreName)
	for _, name := range leftOut() {
		if !slices.Contains(names, name) {
			t.Fatalf("cannot leave out %q: the applications, parts and events are %s", name, strings.Join(names, ", "))
		}
	}
}

// scale is what differs between the full run and the short one.
type scale struct {
	name string
	// values are the chart's, in testdata.
	values    []string
	diskBytes uint64

	archive        archiveSize
	localRetention time.Duration

	// historyHours is how many segments each partition of the history has.
	historyHours int64

	// linkRate is the bytes per second that reach the flooded node.
	linkRate int
	// outage is how long a node or the store is away. The flood lasts twice as long.
	outage time.Duration
	// allowance is the bytes that the store takes between two spells of throttling. It is less than a recovery point has.
	allowance int64
	// pointOverdue is how long a recovery point may take while the store throttles.
	pointOverdue time.Duration
	// patience bounds every other wait.
	patience time.Duration
}

func chosenScale() scale {
	if testing.Short() {
		return scale{
			name:           "short",
			values:         []string{"values.yaml", "values-short.yaml"},
			diskBytes:      3 << 30,
			archive:        archiveSize{partitions: 24, bytes: 16 << 20, rate: slowRate},
			localRetention: 10 * time.Second,
			historyHours:   72,
			linkRate:       2 << 20,
			outage:         12 * time.Second,
			allowance:      1 << 20,
			pointOverdue:   time.Minute,
			patience:       wait.DefaultLimit,
		}
	}
	return scale{
		name:           "full",
		values:         []string{"values.yaml"},
		diskBytes:      25 << 30,
		archive:        archiveSize{partitions: 2000, bytes: 10 << 30, rate: 8 << 20},
		localRetention: time.Minute,
		historyHours:   100 * 24,
		linkRate:       4 << 20,
		outage:         30 * time.Second,
		allowance:      64 << 20,
		pointOverdue:   3 * time.Minute,
		patience:       15 * time.Minute,
	}
}

func checkDisk(t testing.TB, dir string) {
	const tmpfs = 0x01021994
	var disk syscall.Statfs_t
	testkit.Must(t, syscall.Statfs(dir, &disk))
	if disk.Type == tmpfs {
		t.Fatalf("%s is in memory; set DISK to a directory on a disk", dir)
	}
	free := disk.Bavail * uint64(disk.Bsize)
	if want := chosenScale().diskBytes; free < want {
		t.Fatalf("%s has %d GiB free, and this run needs %d; set DISK to another directory", dir, free>>30, want>>30)
	}
}
