package churn

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/pprof/profile"

	"chancery.example/chancery.git/services/testkit"
)

const module = "chancery.example/chancery.git/"

// bounded are the functions whose objects may stay, and those of their callees. docs/architecture/tests.md must have the bound of each.
var bounded = []string{
	// The lists of the past, and the usage report. The active controller does not decode its records, so any other that stays shows there.
	"services/kafka/metarecord.Decode", "services/cluster/metadata.(*Delta).replayConfig", "services/cluster/metadata.writable[",
	"controllerd/internal/past.Add", "controllerd/internal/rules.idStrings", "services/cluster/metadata.UserKey", "services/kafka/tenant.NewPrefix",
	"services/quota/tenantusage.BillTraffic",
	// The end of the metadata log.
	"controllerd/internal/feed.(*Feed).Offer",
	// The clients' use of quotas and topics, with their names.
	"gateway/internal/throttle.(*history).", "gateway/internal/topicusage.(*Ledger).Note", "gateway/internal/wire.ParseHeader",
	"services/kafka/principal.User",
	// The tenants' tallies and turns.
	"services/quota/tenantusage.(*Meter).", "services/quota/fairqueue.(*Queue).",
	// The recent traffic.
	"gateway/internal/load.(*Monitor).", "storaged/internal/activity.(*Monitor).sample",
	// Fetch sessions, and the readers of the remote tier.
	"gateway/internal/fetchsession.(*Cache).open", "tiering/internal/objectstore/coldread.(*streams).",
}

// fixed are the functions whose objects fill something of a fixed size, which the first names do not fill.
var fixed = []string{
	// What protobuf learns about a type of message, and the table of headers of a connection.
	"google.golang.org/protobuf/internal/impl.(*MessageInfo).initOnce", "google.golang.org/protobuf/internal/filedesc.(*File).lazyInitOnce",
	"google.golang.org/grpc/internal/transport.(*http2Client).createHeaderFields",
	// Go keeps records of waits and of deferred calls for each processor. They count for the function that first needed them.
	module + "storaged/internal/node.(*session).collect",
	// A channel and a stream to each peer, made when first needed. Any that leaked would show among the goroutines.
	module + "services/rpc/transport.(*Dialer).Dial", module + "services/rpc/storagerpc.(*fetchLane).open",
	// The last report of each node.
	module + "proto/controller/v1._Controller_ReportLoad_Handler",
}

// inventory counts what the processes hold, by a description.
type inventory map[string]int

func takeInventory(t *testing.T, p *testkit.Playground) inventory {
	all := inventory{}
	for _, process := range p.Processes() {
		admin := "http://" + process.Addresses["admin"]
		all.addMetrics(t, process.Name, admin)
		all.addProfile(t, process.Name+": goroutines in ", admin+"/debug/pprof/goroutine", goroutinesValue)
		get(t, admin+"/debug/pprof/heap?gc=1") // It takes two collections to empty the pools.
		all.addProfile(t, process.Name+": objects from ", admin+"/debug/pprof/heap?gc=1", liveObjectsValue)
	}
	// Files that vanish meanwhile are of no interest.
	_ = filepath.WalkDir(p.Dir(), func(path string, _ fs.DirEntry, _ error) error {
		top, _, _ := strings.Cut(strings.TrimPrefix(path, p.Dir()+"/"), "/")
		all["files in "+top]++
		return nil
	})
	return all
}

// The indexes of the counts among a sample's values.
const goroutinesValue, liveObjectsValue = 0, 2

// addProfile counts each sample for the innermost functions of this module in its stack.
func (all inventory) addProfile(t *testing.T, title, url string, value int) {
	parsed, err := profile.ParseData(get(t, url))
	testkit.Must(t, err)
	for _, s := range parsed.Sample {
		if s.Value[value] == 0 {
			continue
		}
		functions := functionsOf(s)
		var stack []string
		for _, function := range functions {
			if own, ok := strings.CutPrefix(function, module); ok {
				stack = append(stack, own)
			}
		}
		mayStay := value == liveObjectsValue && (hasAny(stack, bounded) || hasAny(functions, fixed))
		if len(stack) > 0 && !mayStay {
			all[title+strings.Join(stack[:min(len(stack), 3)], " < ")] += int(s.Value[value])
		}
	}
}

// functionsOf returns the functions of a sample's stack, from the innermost.
func functionsOf(s *profile.Sample) (names []string) {
	for _, location := range s.Location {
		for _, line := range location.Line {
			names = append(names, line.Function.Name)
		}
	}
	return names
}

func hasAny(stack, prefixes []string) bool {
	return slices.ContainsFunc(stack, func(function string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(function, prefix) })
	})
}

func (all inventory) addMetrics(t *testing.T, process, admin string) {
	for line := range strings.Lines(string(get(t, admin+"/metrics"))) {
		var descriptors int
		if _, err := fmt.Sscanf(line, "process_open_fds %d", &descriptors); err == nil {
			all[process+": descriptors"] = descriptors
		}
		if name, _, labelled := strings.Cut(line, "{"); labelled && !strings.HasPrefix(line, "#") && !strings.HasSuffix(name, "_bucket") {
			all[process+": series of "+name]++
		}
	}
}

func get(t *testing.T, url string) []byte {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	testkit.Must(t, err)
	resp, err := http.DefaultClient.Do(req)
	testkit.Must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %s, want 200", url, resp.Status)
	}
	body, err := io.ReadAll(resp.Body)
	testkit.Must(t, err)
	return body
}

// lowerTo keeps the lesser of each count. Calls in flight come and go, but what has leaked is in every inventory.
func (all inventory) lowerTo(later inventory) {
	for what, count := range all {
		all[what] = min(count, later[what])
	}
}

// grownSince describes what has grown by at least so much.
func (all inventory) grownSince(before inventory, least int) (grown []string) {
	for what, count := range all {
		if count-before[what] >= least {
			grown = append(grown, fmt.Sprintf("%s: got %d, want about %d as before", what, count, before[what]))
		}
	}
	slices.Sort(grown)
	return grown
}
