package deploy

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/operations/clusterdir"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

const balancerHost = "kafka.test"

// fakeMachines play the scripts, the admin ports and HAProxy. The gateways refuse the command's own Kafka client, so the cluster is silent.
type fakeMachines struct {
	*testing.T
	options Options

	mu sync.Mutex
	// files are by host and path, and units by "HOST UNIT".
	files map[string]map[string]fakeFile
	units map[string]fakeUnit
	// loaded is the file that HAProxy runs with.
	loaded  string
	started []string

	// page answers for a process that runs; nil means that it is ready.
	page func(host, service string, settings string) error
	// answers reports whether a gateway takes the connections of HAProxy; nil means that all do.
	answers func(host, settings string) bool
	// reloadFails keeps HAProxy's process as it is, and isBlind lets no machine dial.
	reloadFails, isBlind bool
}

type fakeFile struct {
	data    string
	written time.Time
}

type fakeUnit struct {
	since    time.Time
	settings string
}

// newFakeMachines returns a cluster that one run has started.
func newFakeMachines(t *testing.T) *fakeMachines {
	m := &fakeMachines{T: t, files: map[string]map[string]fakeFile{}, units: map[string]fakeUnit{}}
	hosts := []string{"m1", "m2", "m3"}
	for _, host := range append(hosts, balancerHost) {
		m.files[host] = map[string]fakeFile{}
	}
	m.write(balancerHost, haproxyConfig, "global\n")
	c, err := plan.NewCluster(balancerHost, hosts, nil, plan.Settings{plan.BucketKey: "segments", plan.RegionKey: "here"})
	m.must(err)
	m.options = Options{Patience: time.Minute, Wishes: plan.Wishes{Version: "1.2.0"}, Options: clusterdir.Options{
		Request: plan.Request{Dir: t.TempDir(), Cluster: &c}, Out: io.Discard, Warnings: io.Discard,
		CheckFile: func(string, string, bool) ([]configcheck.Verdict, error) { return nil, nil },
	}}
	m.must(clusterdir.Run(m.options.Options))
	m.options.Cluster = nil
	m.wantRun("^<nil>$", "(?s).*")
	return m
}

func (m *fakeMachines) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// set gives a key of the cluster's file a value.
func (m *fakeMachines) set(key, value string) {
	name := filepath.Join(m.options.Dir, plan.ClusterFile)
	text, err := os.ReadFile(name)
	m.must(err)
	text = regexp.MustCompile("  "+key+": .*\n").ReplaceAll(text, nil)
	m.must(os.WriteFile(name, fmt.Appendf(text, "  %s: %s\n", key, value), 0o600))
}

// wantRun matches the error of a run, and what it has started, as in "m1 gateway, kafka.test haproxy".
func (m *fakeMachines) wantRun(failure, started string) {
	m.Helper()
	m.started = nil
	err := (&run{Options: m.options, ssh: m}).deploy(m.Context())
	if got := strings.Join(m.started, ", "); !regexp.MustCompile(failure).MatchString(fmt.Sprint(err)) || !regexp.MustCompile(started).MatchString(got) {
		m.Fatalf("the run has started %q, and ended with: %v\nwant %q, and %s", got, err, started, failure)
	}
}

func (m *fakeMachines) write(host, path, data string) {
	m.files[host][path] = fakeFile{data, time.Now()}
}

func (*fakeMachines) lock(context.Context, string) error { return nil }
func (*fakeMachines) close()                             {}

func (m *fakeMachines) run(_ context.Context, host string, scripts []string, input io.Reader, output io.Writer, args ...string) error {
	time.Sleep(time.Second) // A file is older than the process that the next script starts.
	m.mu.Lock()
	defer m.mu.Unlock()
	if scripts[0] == "turn" {
		args = args[1:]
	}
	switch scripts[len(scripts)-1] {
	case "observe":
		for position, subject := range args {
			if answer, exists := m.observe(host, subject); exists {
				fmt.Fprintf(output, "%s%d %s\n", linePrefix, position, answer)
			}
		}
	case "mark":
		m.write(host, args[0], args[1])
	case "copy":
		unzipped, _ := gzip.NewReader(input)
		archive := tar.NewReader(unzipped)
		for header, err := archive.Next(); err == nil; header, err = archive.Next() {
			data, _ := io.ReadAll(archive)
			m.write(host, plan.InstallDir+header.Name, string(data))
		}
	case "start":
		for _, unit := range args {
			service := strings.TrimPrefix(unit, "chancery@")
			m.units[host+" "+unit] = fakeUnit{time.Now(), m.files[host][plan.InstallDir+service+".properties"].data}
			m.started = append(m.started, host+" "+service)
		}
	case "reload":
		unzipped, _ := gzip.NewReader(input)
		data, _ := io.ReadAll(unzipped)
		m.write(host, haproxyConfig, string(data))
		m.units[host+" haproxy"] = fakeUnit{since: time.Now()}
		m.started = append(m.started, host+" haproxy")
		if !m.reloadFails {
			m.loaded = string(data)
		}
	case "failure":
		if args[1] == "always" {
			fmt.Fprintln(output, linePrefix+encode("the end of the log"))
		}
	}
	return nil
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func (m *fakeMachines) observe(host, subject string) (answer string, exists bool) {
	kind, name, _ := strings.Cut(subject, ":")
	switch kind {
	case "binary":
		return "sum 1.2.0", true
	case "file":
		f, exists := m.files[host][name]
		return fmt.Sprintf("%d 600 chancery %s", f.written.Unix(), encode(f.data)), exists
	case "unit":
		unit, exists := m.units[host+" "+name]
		return encode("ActiveState=active\nUnitFileState=enabled\nExecMainStartTimestamp=" + unit.since.UTC().Format("Mon 2006-01-02 15:04:05 MST")), exists
	case "dir":
		if _, hasRun := m.units[host+" chancery@"+filepath.Base(name)]; hasRun {
			return "writable used " + encode("cluster.id=ours"), true
		}
		return "writable", true
	}
	return "", false
}

func (m *fakeMachines) dial(_ context.Context, from, address string) (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isBlind {
		return nil, unseen{errors.New("bash is not installed there")}
	}
	near, far := net.Pipe()
	if from == balancerHost {
		go greetClient(far, m.certificateFor(address))
		return near, nil
	}
	for _, p := range plan.Units(from)[1:] {
		if _, runs := m.units[from+" "+p.Unit()]; runs && p.AdminAddress() == address {
			go m.serveAdminPort(far, p)
			return near, nil
		}
	}
	return nil, errRefused
}

// certificateFor returns the key store of the gateway that HAProxy connects an address to; empty if none answers.
func (m *fakeMachines) certificateFor(address string) string {
	ip, _, _ := net.SplitHostPort(address)
	for _, host := range []string{"m1", "m2", "m3"} {
		unit, runs := m.units[host+" chancery@gateway"]
		isChosen := ip == "127.0.0.1" && strings.Contains(m.loaded, "server "+host) || strings.Contains(m.loaded, "only-"+host+" if { dst "+ip+" }")
		if runs && isChosen && (m.answers == nil || m.answers(host, unit.settings)) {
			return m.files[host][plan.InstallDir+"certs/listener.pem"].data
		}
	}
	return ""
}

func greetClient(conn net.Conn, keyStore string) {
	defer conn.Close()
	pair, err := tls.X509KeyPair([]byte(keyStore), []byte(keyStore))
	if err != nil {
		return
	}
	secure := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true})
	if _, err := secure.Read(make([]byte, 1024)); err == nil {
		_, _ = secure.Write([]byte{0, 0, 0, 1, 0})
	}
}

// serveAdminPort answers one request. With TLS, every route succeeds and says nothing.
func (m *fakeMachines) serveAdminPort(conn net.Conn, p plan.Process) {
	defer conn.Close()
	reader := bufio.NewReader(conn)
	if first, _ := reader.Peek(1); string(first) != "G" {
		m.mu.Lock()
		keyStore := []byte(m.files[p.Host][plan.InstallDir+"certs/"+p.Service+".pem"].data)
		m.mu.Unlock()
		pair, _ := tls.X509KeyPair(keyStore, keyStore)
		secure := tls.Server(peeked{conn, reader}, &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true})
		if _, err := http.ReadRequest(bufio.NewReader(secure)); err == nil {
			fmt.Fprint(secure, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
		}
		return
	}
	_, _ = http.ReadRequest(reader)
	var state error
	m.mu.Lock()
	if m.page != nil {
		state = m.page(p.Host, p.Service, m.units[p.Host+" "+p.Unit()].settings)
	}
	m.mu.Unlock()
	w := httptest.NewRecorder()
	readiness.Write(w.Header(), state)
	if _, isCode := errors.AsType[readiness.Code](state); state != nil && !isCode {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprint(w, cmp.Or(state, errors.New("ok")))
	response := w.Result()
	defer response.Body.Close()
	_ = response.Write(conn)
}

type peeked struct {
	net.Conn
	reader *bufio.Reader
}

func (c peeked) Read(p []byte) (int, error) { return c.reader.Read(p) }
