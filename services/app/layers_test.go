package app_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "chancery.example/chancery.git"

// root is the module's folder, seen from this test.
const root = "../.."

// services are the folders that hold a service each.
var services = []string{"gateway", "storaged", "controllerd", "coordinatord", "tiering", "services/mirroring"}

// formats are what a client of any Kafka may use.
var formats = []string{"services/base", "services/kafka", "services/schema", "services/extensions", "services/planner"}

// shared are the folders that every service may import.
var shared = slices.Concat(formats, []string{"proto", "services/cluster", "services/quota", "services/access", "services/rpc"})

// order is the picture of ARCHITECTURE.md, from the bottom up. A folder imports only those before it.
var order = slices.Concat(shared, []string{".", "docs", "services/admin", "services/console"}, services,
	[]string{"services/app", "services/operations", "services/cli", "services/cmd", "services/testkit", "services/e2e", "services/bench", "deploy"})

// limit keeps some folders from importing all that stands before them.
type limit struct {
	in  []string
	may []string
	why string
}

// limits are tried in this order, and the first that has a package decides.
var limits = []limit{
	{[]string{"proto", "deploy/dist"}, nil, "contracts and packaging know nothing of the code"},
	{[]string{"services/admin"}, formats, "clients of Kafka's protocol work against any Kafka"},
	{services, shared, "no service imports another, or a client of Kafka's protocol"},
	{[]string{"services/cli/servers", "services/cli/recovery", "services/operations/controllerport"}, order, ""},
	{[]string{"services/operations"}, append([]string{"services/admin", "docs"}, shared...), "these start and ask processes, and are none"},
	{[]string{"services/cli"}, append([]string{"services/admin", "services/operations/adminclient", "docs"}, shared...),
		"commands for a running cluster see it from outside"},
	{[]string{"services/cmd"}, []string{"services/cli"}, "main is thin"},
	{leaves, leaves, "the tests of every package may use these"},
	{[]string{"services/testkit/sim"}, slices.Concat(shared, simulations), "the simulator plays services and has none"},
	{[]string{"services/e2e", "services/bench", "deploy"}, slices.Concat(formats, testClients), "tests with real clients see a cluster from outside"},
}

// testClients start clusters and talk to them, list the console's routes, or give a yardstick the product's certificates and buffers.
var testClients = []string{"services/testkit", "services/admin", "services/operations/playground", "services/access/mtls", "services/access/oauth",
	"services/access/tlsconfig", "services/rpc/transport", "services/console"}

// simulations are what the simulator, and nobody else, sees of the insides of services.
var simulations = []string{"storaged/simulation", "controllerd/simulation"}

// leaves are the parts of testkit that know nothing of a cluster.
var leaves = []string{"services/testkit/s3", "services/testkit/ports", "services/testkit/pki", "services/testkit/wait", "services/testkit/need",
	"services/testkit/fakeregistry", "services/testkit/golden", "services/testkit/fetchmodel", "services/testkit/proxy"}

// testedWithClusters are the folders before testkit whose own tests start whole clusters.
var testedWithClusters = []string{"docs", "services/app", "services/operations", "services/cli"}

// external are packages of others that only some folders may import.
var external = map[string][]string{
	"google.golang.org/grpc/experimental": {"services/rpc/transport", "services/bench"},
	"go.etcd.io/":                         {"controllerd"},
	"github.com/spf13/":                   {"services/cmd", "services/cli"},
}

// pure are the folders whose code takes events and time and gives effects: no clock, file, socket or goroutine.
var pure = []string{
	"gateway/internal/spread",
	"tiering/internal/ownership/marker",
	"controllerd/internal/rules",
	"controllerd/internal/balancer",
	"controllerd/internal/sessions",
	"controllerd/internal/shards",
	"controllerd/internal/tokens",
	"controllerd/internal/mirrors",
	"controllerd/internal/topicids",
	"controllerd/internal/tenants",
	"controllerd/internal/shares",
	"controllerd/internal/users",
	"controllerd/internal/acls",
	"controllerd/internal/quotas",
	"controllerd/internal/policies",
	"controllerd/internal/past",
	"controllerd/internal/batchlimit",
	"controllerd/internal/tenantlimit",
	"controllerd/internal/mutationquota",
	"controllerd/internal/reachability",
	"services/base/certchain",
	"services/base/pattern",
	"services/base/saturate",
	"services/base/spelling",
	"services/base/units",
	"services/base/yamlsyntax",
	"services/kafka",
	"services/schema",
	"services/extensions",
	"services/planner",
	"services/operations/clusterdir/plan",
	"storaged/internal/partition",
	"storaged/internal/producerstate",
	"storaged/internal/leaderepoch",
	"coordinatord/internal/assignor",
	"coordinatord/internal/consumer",
	"coordinatord/internal/group",
	"coordinatord/internal/laghistory",
	"coordinatord/internal/membership",
	"coordinatord/internal/offsets",
	"coordinatord/internal/sharegroup",
	"coordinatord/internal/streams",
	"coordinatord/internal/txn",
	"storaged/internal/sharewindow",
	"coordinatord/internal/sharestore",
	"tiering/internal/remotestate",
	"storaged/internal/reconcile",
	"services/mirroring/internal/plan",
}

// impure are the imports that a pure package does without.
var impure = []string{"os", "net", "net/http", "log", "log/slog", "math/rand", "math/rand/v2"}

// impureCalls are functions that a pure package does without, by package and name.
var impureCalls = []string{"time.Now", "time.Since", "time.Until", "time.Sleep", "time.After", "time.AfterFunc",
	"time.NewTimer", "time.NewTicker", "backoff.Jitter"}

// source is one Go file of ours.
type source struct {
	file string // relative to the root
	dir  string
	ast  *ast.File
	set  *token.FileSet
	test bool
}

func (s source) at(pos token.Pos) string {
	return fmt.Sprintf("%s:%d", s.file, s.set.Position(pos).Line)
}

// sources reads every file by itself, so that the test cache sees when one changes.
func sources(t *testing.T) []source {
	t.Helper()
	var all []source
	set := token.NewFileSet()
	err := filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() && name != root && (strings.HasPrefix(e.Name(), ".") || e.Name() == "testdata") {
			return fs.SkipDir
		}
		if e.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		relative = filepath.ToSlash(relative)
		all = append(all, source{file: relative, dir: path.Dir(relative), ast: file, set: set, test: strings.HasSuffix(name, "_test.go")})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// within says whether a folder is one of those given, or below one.
func within(dir string, folders []string) bool {
	return slices.ContainsFunc(folders, func(f string) bool { return dir == f || strings.HasPrefix(dir, f+"/") })
}

func TestLayersNoRace(t *testing.T) {
	for _, s := range sources(t) {
		for _, spec := range s.ast.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			ours, isOurs := strings.CutPrefix(imported, module+"/")
			if !isOurs {
				checkExternal(t, s, spec, imported)
				continue
			}
			if s.test && (within(ours, leaves) || within(s.dir, testedWithClusters) && within(ours, testClients)) {
				continue
			}
			if reason := forbidden(s.dir, ours); reason != "" {
				t.Errorf("%s imports %s: %s", s.at(spec.Pos()), ours, reason)
			}
		}
	}
}

func TestLayersKnowEveryFolderNoRace(t *testing.T) {
	for _, s := range sources(t) {
		if rank(s.dir) < 0 {
			t.Errorf("%s is in no layer", s.file)
		}
	}
}

// rank is the place of a package's folder in the order, or -1.
func rank(dir string) int {
	return slices.IndexFunc(order, func(folder string) bool { return within(dir, []string{folder}) })
}

// forbidden says why a package may not import another one of ours; empty when it may.
func forbidden(from, to string) string {
	if within(to, simulations) && !within(from, append([]string{"services/testkit/sim"}, simulations...)) {
		return "only the simulator looks into services"
	}
	if rank(to) == rank(from) && !within(from, leaves) {
		return ""
	}
	if rank(to) > rank(from) {
		return "a folder imports only those before it"
	}
	for _, l := range limits {
		if !within(from, l.in) {
			continue
		}
		if within(to, l.may) {
			return ""
		}
		return l.why
	}
	return ""
}

func checkExternal(t *testing.T, s source, spec *ast.ImportSpec, imported string) {
	t.Helper()
	for prefix, owner := range external {
		if strings.HasPrefix(imported, prefix) && !within(s.dir, owner) {
			t.Errorf("%s imports %s: only %s may", s.at(spec.Pos()), imported, owner)
		}
	}
}

func TestLayersPureCodeNoRace(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range sources(t) {
		if s.test || !within(s.dir, pure) {
			continue
		}
		for _, p := range pure {
			seen[p] = seen[p] || within(s.dir, []string{p})
		}
		for _, spec := range s.ast.Imports {
			if imported, err := strconv.Unquote(spec.Path.Value); err != nil || slices.Contains(impure, imported) {
				t.Errorf("%s imports %s: the package is pure", s.at(spec.Pos()), imported)
			}
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine: the package is pure", s.at(n.Pos()))
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && slices.Contains(impureCalls, x.Name+"."+n.Sel.Name) {
					t.Errorf("%s uses %s.%s: the package is pure, time comes in as an argument", s.at(n.Pos()), x.Name, n.Sel.Name)
				}
			}
			return true
		})
	}
	for _, p := range pure {
		if !seen[p] {
			t.Errorf("the list of pure packages names %s, where there is no code", p)
		}
	}
}

func TestLayersForbidNoRace(t *testing.T) {
	for _, c := range []struct {
		from, to string
		ok       bool
	}{
		{"gateway/internal/server", "services/rpc/transport", true},
		{"gateway", "storaged", false},
		{"services/planner", "services/cluster/metadata", false},
		{"services/base/telemetry", "services/access/audit", false},
		{"services/kafka/acl", "services/extensions/mirror", false},
		{"gateway", "services/console", false},
		{"services/console", "gateway", false},
		{"services/testkit/wait", "services/testkit", false},
		{"services/admin/browse", "services/cluster/metadata", false},
		{"services/admin/browse", "services/admin/kafkaadmin", true},
		{"services/console", "services/admin/browse", true},
		{"gateway/internal/handler", "services/admin/kafkaadmin", false},
		{"services/cluster/metadata", "services/admin/kafkaadmin", false},
		{"services/app", "services/cli", false},
		{"services/cli", "storaged", false},
		{"services/cluster/metadata", "gateway", false},
		{"services/kafka/recordbatch", "services/cluster/storage", false},
		{"services/kafka/recordbatch", "services/kafka/errcode", true},
		{"services/cluster/storage", "services/kafka/errcode", true},
		{"services/rpc/transport", "services/app", false},
		{"gateway", "services/testkit", false},
		{"services/app", "controllerd", true},
		{"services/cmd/chancery", "gateway", false},
		{"services/e2e", "services/app", false},
		{"services/testkit/sim", "storaged/simulation", true},
		{"services/testkit/sim", "storaged", false},
		{"storaged", "storaged/simulation", false},
		{"proto/common/v1", "services/kafka/errcode", false},
	} {
		if got := forbidden(c.from, c.to) == ""; got != c.ok {
			t.Errorf("%s imports %s: allowed %v, want %v", c.from, c.to, got, c.ok)
		}
	}
}
