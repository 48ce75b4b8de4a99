package console

import (
	"encoding/base64"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// pagesOfRoutes returns an address for each route that shows something, so that a new page joins the test by itself.
func pagesOfRoutes(t *testing.T) (paths []string) {
	table, err := os.ReadFile(filepath.Join(testkit.Root(t), "services/console/routes.go"))
	check(t, err)
	fill := strings.NewReplacer("/mirrors/{topic}", "/mirrors/payments", "{topic}", "orders", "{group}", "billing", "{partition}", "0",
		"{offset}", "0", "{page}", "console", "{$}", "")
	// These have no figures. The first stands for all unknown addresses.
	skipped := []string{"/", "/jump", "/topics/{topic}/records/export", "/schemas/subject", "/recovery/topic"}
	for _, route := range regexp.MustCompile(`\{get, "([^"]+)", "\w*", reads(Records)?,`).FindAllStringSubmatch(string(table), -1) {
		if !slices.Contains(skipped, route[1]) {
			paths = append(paths, fill.Replace(route[1]))
		}
	}
	for _, section := range sections {
		if !slices.Contains(paths, section) {
			t.Fatalf("routes.go has given %q, want %s among them", paths, section)
		}
	}
	return append(paths, "/tenants?name=acme", "/recovery?existing=on")
}

var (
	statPattern    = regexp.MustCompile(`(?s)<div><dt>(.*?)</dt><dd>(.*?)</dd>`)
	tablePattern   = regexp.MustCompile(`(?s)<table.*?</table>`)
	rowPattern     = regexp.MustCompile(`(?s)<tr>.*?</tr>`)
	cellPattern    = regexp.MustCompile(`(?s)<t[hd]\b([^>]*)>(.*?)</t[hd]>`)
	badgePattern   = regexp.MustCompile(`(?s)<span class="badge.*?</span>`)
	emptyPattern   = regexp.MustCompile(`(?:<h2>|<p class="quiet">)No [^<]*|>in no point`)
	excusePattern  = regexp.MustCompile(`class="(notice|verdict) (warning|critical)"[^>]*><svg[^>]*><use[^>]*></svg>(<p>[^<]|<div>)`)
	unknownPattern = regexp.MustCompile(`–|unknown|≥`)
	// changingPattern matches the figures that time or an outage truly changes: ages, traffic, files, and who runs, leads or is connected.
	changingPattern = regexp.MustCompile(`^/(connections|gateways|nodes|balance)\b|^/tenants.*(Connections|Requests|Day|[Ll]ocal|Producer ids)|` +
		`: (Behind|History|Longest history|Checked|Actions|In|Out|Rate|Status|Last \w+|Known for|\w+ (atomic )?point|Gateways|Storage nodes|Coordinators|Tiering)$`)
)

func plainText(markedUp string) string {
	return strings.TrimSpace(html.UnescapeString(markup.ReplaceAllString(markedUp, " ")))
}

// figuresOf returns the figures of a page's tiles and of its tables' numeric columns, by their labels.
func figuresOf(path, body string) map[string]string {
	figures := map[string]string{}
	for _, stat := range statPattern.FindAllStringSubmatch(body, -1) {
		figures[path+": "+plainText(stat[1])] = plainText(stat[2])
	}
	for _, table := range tablePattern.FindAllString(body, -1) {
		rows := rowPattern.FindAllString(badgePattern.ReplaceAllString(table, ""), -1)
		if len(rows) == 0 {
			continue
		}
		headings := cellPattern.FindAllStringSubmatch(rows[0], -1)
		for _, row := range rows[1:] {
			cells := cellPattern.FindAllStringSubmatch(row, -1)
			for i, cell := range cells[:min(len(cells), len(headings))] {
				if strings.HasPrefix(cell[1], ` class="n`) {
					label := fmt.Sprintf("%s: %s %s: %s", path, plainText(headings[0][2]), plainText(cells[0][2]), plainText(headings[i][2]))
					figures[label] = plainText(cell[2])
				}
			}
		}
	}
	maps.DeleteFunc(figures, func(label, _ string) bool { return changingPattern.MatchString(label) })
	return figures
}

// untruths compares a page with the one of the healthy cluster. Each figure must be the same, or marked as unknown. Whatever is left
// out needs a notice, and must not be called none.
func untruths(path string, healthy, got *response) (errs []error) {
	isBug := strings.Contains(got.text, "The gateway's log has the")
	if got.StatusCode >= http.StatusUnprocessableEntity && !isBug {
		return nil // The page has an error in place of figures.
	}
	if got.StatusCode != healthy.StatusCode {
		return []error{fmt.Errorf("%s: got status %d, want %d or an outage: %.900s", path, got.StatusCode, healthy.StatusCode, got.text)}
	}
	figures := figuresOf(path, got.body)
	for label, want := range figuresOf(path, healthy.body) {
		value, isShown := figures[label]
		switch {
		case value == want:
		case isShown && !unknownPattern.MatchString(value):
			errs = append(errs, fmt.Errorf("%s: got %q, want %q or unknown", label, value, want))
		case !excusePattern.MatchString(got.body):
			errs = append(errs, fmt.Errorf("%s: got %q without a notice, want %q", label, value, want))
		}
	}
	for _, markedUp := range emptyPattern.FindAllString(got.body, -1) {
		_, none, _ := strings.Cut(markedUp, ">")
		isAboutNow := slices.Contains([]string{"No samples yet.", "No recent traffic to show.", "No problems in what could be checked"}, none)
		if !isAboutNow && !strings.Contains(healthy.body, markedUp) {
			errs = append(errs, fmt.Errorf("%s: got %q, which the healthy cluster's page does not say", path, none))
		}
	}
	return errs
}

// outages is a cluster with something on every page.
type outages struct {
	*testkit.Cluster
	*testkit.Playground
	t       *testing.T
	v       *visitor
	store   *s3.Proxy
	paths   []string
	healthy map[string]*response
}

func startOutages(t *testing.T) *outages {
	key := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte(sessionSecret))), 0o600))
	o := &outages{t: t, paths: pagesOfRoutes(t), store: s3.NewProxy(t, s3.NewSimulated(t, s3.Latency{}).Endpoint)}
	settings := properties{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "bucket",
		"rsm.config.endpoint": o.store.Endpoint, "rsm.config.region": s3.Region, "rsm.config.access.key": "a", "rsm.config.secret.key": "b",
		"remote.log.manager.task.interval.ms": "500", "log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0",
		"remote.log.manager.task.retry.backoff.max.ms": "500", "mirroring.sync.interval.ms": "500", "min.insync.replicas": "1",
		"recovery.points.enable": "true", "recovery.points.key.file": key, "recovery.points.interval.ms": "2000",
		"broker.heartbeat.interval.ms": "300", "broker.session.timeout.ms": "3000", "balancer.mode": "advise",
	}
	for _, internal := range []string{"offsets.topic", "transaction.state.log", "rlmm.config.remote.log.metadata.topic"} {
		settings[internal+".num.partitions"] = "2"
		settings[internal+".replication.factor"] = "1"
	}
	settings["transaction.state.log.min.isr"] = "1"
	settings["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
	o.Playground = testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Gateways: 2, Controllers: 1, Coordinators: 1, Tiering: 1, Mirroring: 1, Properties: settings,
	})
	o.Cluster = testkit.Connect(t, o.Bootstrap[:1])
	o.v = visit(t, consoleOf(t, o.Playground, "gateway-1"), nil)
	return o
}

func (o *outages) fill(source *consoleServer) {
	o.Run("tenants create acme")
	for _, topic := range []string{"orders", "drafts", "@acme/events"} {
		o.v.post("/new-topic", "name", topic, "partitions", "2", "replicas", "1", "remote.storage.enable", "true", "retention.ms", "-1",
			"local.retention.ms", "1s").want(200, "Created topic")
		for partition := range 2 {
			o.Shell().MustRun(fmt.Sprintf("seq 5 | chancery produce %s:%d", topic, partition))
		}
	}
	o.Commit("billing", "orders", 2)
	source.topic("payments", 1, kgo.StringRecord("a"))
	o.Run("links create old --topics payments --source " + source.Bootstrap)
	o.v.await("/tiering", "in 6 segments")
	o.v.await("/topics/orders", "On disk, per replica 0 B")
	o.v.await("/topics?q=events", "remote 0 B on disk")
	o.v.await("/recovery?existing=on", "drafts")
	o.Run("topics delete drafts")
	o.v.await("/tiering", "2 segments to delete")
	o.v.await("/recovery", "Deleted topics (1)")
	o.v.await("/recovery?existing=on", "payments")
	o.v.await("/mirrors", "payments old mirroring")
}

func (o *outages) openAll() map[string]*response {
	pages := map[string]*response{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	turns := make(chan struct{}, 6) // The console serves no more to one user at once.
	for _, path := range o.paths {
		wg.Go(func() {
			turns <- struct{}{}
			got := o.v.get(path)
			<-turns
			mu.Lock()
			defer mu.Unlock()
			pages[path] = got
		})
	}
	wg.Wait()
	return pages
}

func (o *outages) wantTruth(during string) {
	o.t.Helper()
	began := time.Now()
	for path, got := range o.openAll() {
		for _, err := range untruths(path, o.healthy[path], got) {
			o.t.Errorf("while %s: %v", during, err)
		}
	}
	o.t.Logf("while %s, the pages took %s", during, time.Since(began).Round(time.Millisecond))
}

// awaitRemoteBytes waits until the tenant's remote bytes are known, and wants the first known figure to be true.
func (o *outages) awaitRemoteBytes() {
	o.t.Helper()
	const label = "/tenants: Tenant acme: Remote"
	var got *response
	wait.For(o.t, "the tenant's remote bytes", func() bool {
		got = o.v.get("/tenants")
		return !unknownPattern.MatchString(figuresOf("/tenants", got.body)[label])
	})
	for _, err := range untruths("/tenants", o.healthy["/tenants"], got) {
		o.t.Errorf("after a restart of tiering: %v", err)
	}
}

// awaitHealth waits until every page has all its figures, and the same as the last time.
func (o *outages) awaitHealth() {
	o.t.Helper()
	wait.Until(o.t, "the pages of a healthy cluster", func() error {
		o.v.get("/topics/orders/records") // A segment counts as unreadable until it has been read again.
		if got := o.v.get("/"); !strings.Contains(got.text, "No problems found") {
			return fmt.Errorf("got %.2000s", got.text)
		}
		pages := o.openAll()
		var errs []error
		for path, got := range pages {
			if got.StatusCode != http.StatusOK || excusePattern.MatchString(got.body) {
				errs = append(errs, fmt.Errorf("%s: got %d: %.1500s", path, got.StatusCode, got.text))
			} else if before := o.healthy[path]; before == nil || !maps.Equal(figuresOf(path, before.body), figuresOf(path, got.body)) {
				errs = append(errs, fmt.Errorf("%s: got %q, which is not yet steady", path, figuresOf(path, got.body)))
			}
		}
		o.healthy = pages
		return errors.Join(append(errs, checkMeasured(pages))...)
	})
}

// checkMeasured fails until the figures that come with a restarted process's first periodic report have come.
func checkMeasured(pages map[string]*response) error {
	figure := func(path, label string) string { return figuresOf(path, pages[path].body)[path+": "+label] }
	ofTenant := figure("/tenants", "Tenant acme: Remote")
	if ofTopic := figure("/tiering", "Topic @acme/events: Remote"); ofTenant != ofTopic {
		return fmt.Errorf("the tenant has %q in the store, want the %q of its only topic", ofTenant, ofTopic)
	}
	if lag := figure("/mirrors", "Topic payments: Lag"); lag != "0" {
		return fmt.Errorf("got the mirror's lag %q, want 0", lag)
	}
	return nil
}

func TestEveryFigureIsTrueOrUnknownInAnOutage(t *testing.T) {
	slots.Parallel(t)
	source := start(t)
	o := startOutages(t)
	v := o.v
	o.fill(source)
	o.awaitHealth()
	for _, outage := range []struct {
		process string
		// A page says this once the process is known to be gone.
		path, says string
		more       func()
	}{
		{"tiering-1", "/tiering", "no tiering instance is running", func() {
			v.get("/topics").want(200, "remote unknown")
			if out := o.Shell().Run("chancery tiering status || echo failed"); !strings.Contains(out, "no tiering instance is running") || !strings.Contains(out, "failed") {
				t.Errorf("tiering status has printed %q, want a failure that names the cause", out)
			}
			if out := o.Run("topics list orders -o json"); !strings.Contains(out, `"remote_bytes_unknown": true`) {
				t.Errorf("topics list has printed %s, want an unknown remote size", out)
			}
		}},
		{"mirroring-1", "/mirrors", "payments old unknown 1 – – – –", func() {}},
		{"coordinator-1", "/groups", "some groups have no coordinator", func() {}},
		{"gateway-2", "/", "1 gateway missing", func() {
			if got := v.get("/"); !strings.Contains(got.body, "/runbooks/gateways#when-a-gateway-fails") {
				t.Errorf("got %s, want a link to the manual's part on gateways", got.text)
			}
		}},
		{"controller-1", "/nodes", "unknown which processes run", func() {
			if got := v.get("/schemas"); got.StatusCode <= http.StatusInternalServerError {
				t.Errorf("Schemas has got %d, want an outage: %s", got.StatusCode, got.text)
			}
		}},
		{"storage-2", "/nodes", "Node 2 down", func() { v.get("/tenants?name=acme").want(200, "Stored locally ≥") }},
	} {
		o.Pause(outage.process)
		o.wantTruth(outage.process + " hangs")
		o.Kill(outage.process)
		v.await(outage.path, outage.says)
		o.wantTruth(outage.process + " is stopped")
		outage.more()
		o.Start(outage.process)
		o.awaitHealth()
	}

	o.store.Script(func(string, *http.Request) s3.Fault {
		return s3.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
	})
	o.Stop("tiering-1") // Unlike a killed instance, it is no longer registered.
	v.await("/tiering", "no tiering instance is running")
	v.get("/recovery").want(200, "no tiering instance is running", "!Recovery points are off")
	v.get("/topics/orders/delete").want(200, "Whether a recovery point has this topic is unknown")
	if out := o.Shell().Run("chancery recovery status"); !strings.Contains(out, "unknown, because no tiering instance is running") {
		t.Errorf("recovery status has printed %q, want that the points are unknown", out)
	}
	o.Start("tiering-1")
	o.awaitRemoteBytes()
	v.await("/tiering", "The object store fails")
	o.wantTruth("the store is away")
	o.store.Script(nil)
	o.awaitHealth()

	source.Stop()
	v.await("/mirrors/payments", "Lag – Behind")
	v.get("/mirrors/payments").want(200, "Time left –", "the lag of payments:0 is unknown, because")
	v.get("/mirrors").want(200, "the lag of payments:0 is unknown, because")
	for _, command := range []string{"mirrors list", "links describe old"} {
		if out := o.Shell().Run("chancery " + command); !strings.Contains(out, "the lag of payments:0 is unknown, because") {
			t.Errorf("%s has printed %q, want why the lag is unknown", command, out)
		}
	}

	o.wantDrainShown()
}

func (o *outages) wantDrainShown() {
	o.Run("balancer pause")
	o.Run("nodes drain 2 --execute --no-wait")
	o.v.get("/nodes").want(200, "Node 2 draining")
	o.v.get("/balance").want(200, "paused", "!Left to copy 0 B")
	o.Run("balancer resume")
	o.v.await("/nodes", "Node 2 drained It can be stopped")
	o.v.await("/balance", "Node 2 drained")
	if out := o.Run("nodes list"); !regexp.MustCompile(`(?m)^2 +drained`).MatchString(out) {
		o.t.Errorf("nodes list has printed %q, want node 2 as drained", out)
	}
}
