// Package adminport is a process's HTTP port for operators: health, metrics, profiles and the services' own routes, and who may use each.
package adminport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/base/telemetry"
)

// Limits on what a caller can tie up.
const (
	readTimeout    = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 16 << 10
)

// ErrStopping is why a process is not ready that has been told to stop, and still serves the clients that it has.
var ErrStopping = errors.New("stopping")

// Config is what an admin server shows.
type Config struct {
	// Address is the "host:port" to listen on; port 0 means any free one.
	Address string
	// Wrap, if set, wraps the listener, such as to bound its connections.
	Wrap func(net.Listener) net.Listener
	// Ready reports whether the process can take work, and otherwise what is missing.
	Ready func() error
	// Warning, if set, reports problems that leave the process ready. /readyz prints them after "ok".
	Warning func() error
	// AwaitsStore, if set, reports whether the object store has yet to answer a first time. That is no problem, so /readyz has only its code.
	AwaitsStore func() bool
	Metrics     *telemetry.Metrics
	// Identity lets callers prove a role with TLS, on the same port; nil means plain HTTP only.
	Identity *mtls.Identity
	// HideNames keeps the names of topics and groups from anonymous callers on other hosts.
	HideNames bool
	// HasACLs, if set, reports whether the cluster may have ACLs. Of the callers without a certificate, only root and this process's
	// own account can then do more than Observe.
	HasACLs func() bool
	Logger  *slog.Logger
	Audit   *audit.Log
}

// Server is the HTTP server for operators: /livez, /readyz, /metrics, and Go's profiles under /debug/pprof/ for callers
// with the right to Operate. It is a lifecycle.Service.
type Server struct {
	config  Config
	server  *http.Server
	mux     *http.ServeMux
	bound   atomic.Pointer[string]
	serving atomic.Bool
	failed  chan error
	// accountOf is a field so that tests can play other accounts.
	accountOf func(*http.Request) (int, error)
}

// New creates an admin server.
func New(config Config) *Server {
	a := &Server{config: config, failed: make(chan error, 1), accountOf: accountOf}
	mux := http.NewServeMux()
	a.mux = mux
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusOK, "ok") })
	mux.HandleFunc("GET /readyz", a.readyz)
	full := config.Metrics.Handler()
	anonymous := config.Metrics.HandlerWithout(nameLabels)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if !a.allows(r, Observe) {
			anonymous.ServeHTTP(w, r)
			return
		}
		full.ServeHTTP(w, r)
	})
	for path, handler := range map[string]http.HandlerFunc{
		"/debug/pprof/":        pprof.Index,
		"/debug/pprof/block":   sampled("block", runtime.SetBlockProfileRate),
		"/debug/pprof/cmdline": commandLine,
		"/debug/pprof/mutex":   sampled("mutex", func(rate int) { runtime.SetMutexProfileFraction(rate) }),
		"/debug/pprof/profile": pprof.Profile,
		"/debug/pprof/symbol":  pprof.Symbol,
		"/debug/pprof/trace":   pprof.Trace,
	} {
		a.Handle(path, Operate, handler)
	}
	a.server = &http.Server{
		Handler: mux, ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, ConnContext: withConn,
		ErrorLog: slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
	}
	return a
}

// sampled serves a profile whose events are too costly to record all the time, so it needs ?seconds=N.
func sampled(profile string, setRate func(int)) http.HandlerFunc {
	var recording sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		recording.Lock()
		defer recording.Unlock()
		setRate(1)
		defer setRate(0)
		pprof.Handler(profile).ServeHTTP(w, r)
	}
}

// Handle adds a route, before Start, for callers that have a right. A denial, and whatever is not a GET, goes to the audit log.
func (a *Server) Handle(pattern string, need Right, handler http.HandlerFunc) {
	a.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			audited := &auditedWriter{ResponseWriter: w, status: http.StatusOK}
			defer a.audit(r, audited)
			w = audited
		}
		if !a.allows(r, need) {
			reason := a.refusal(r, need)
			a.auditDenial(r, reason)
			writeText(w, http.StatusForbidden, reason)
			return
		}
		handler(w, r)
	})
}

// Start listens and serves.
func (a *Server) Start(ctx context.Context) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", a.config.Address)
	if err != nil {
		return fmt.Errorf("admin port: %w", err)
	}
	if a.config.Wrap != nil {
		l = a.config.Wrap(l)
	}
	l = a.config.Identity.Listener(l, mtls.Port{Clients: []mtls.Role{mtls.Admin, mtls.Monitor}, Anonymous: true})
	bound := l.Addr().String()
	a.bound.Store(&bound)
	a.serving.Store(true)
	go func() {
		if err := a.server.Serve(l); a.serving.Swap(false) {
			a.failed <- fmt.Errorf("admin port: %w", err)
		}
	}()
	return nil
}

// Address is where the server listens, with the real port; empty before Start.
func (a *Server) Address() string {
	if b := a.bound.Load(); b != nil {
		return *b
	}
	return ""
}

// Stop shuts the server down.
func (a *Server) Stop(ctx context.Context) error {
	a.serving.Store(false)
	if err := a.server.Shutdown(ctx); err != nil {
		return errors.Join(err, a.server.Close())
	}
	return nil
}

// Failed reports an unexpected end of serving.
func (a *Server) Failed() <-chan error { return a.failed }

// Ready is nil while the server serves.
func (a *Server) Ready() error {
	if !a.serving.Load() {
		return errors.New("admin port not open")
	}
	return nil
}

// readyz answers 200 if the process is ready, and otherwise 503. While the process is stopping, it answers with the status in the
// parameter stopping instead. With /readyz?stopping=404, HAProxy then drains the process, and keeps its connections open.
// This is a parameter and not a new route, because older releases answer 404 to an unknown route, and would always be drained.
func (a *Server) readyz(w http.ResponseWriter, r *http.Request) {
	asked := cmp.Or(r.URL.Query().Get("stopping"), "503")
	whileStopping, err := strconv.Atoi(asked)
	if err != nil || whileStopping < 200 || whileStopping > 599 {
		writeText(w, http.StatusBadRequest, "the parameter stopping must be an HTTP status from 200 to 599, such as 404")
		return
	}
	status := http.StatusOK
	text := "ok"
	unready := a.config.Ready()
	if errors.Is(unready, ErrStopping) {
		status = whileStopping
		text = unready.Error()
	} else if unready != nil {
		status = http.StatusServiceUnavailable
		text = unready.Error()
	}
	var warning error
	if a.config.Warning != nil {
		warning = a.config.Warning()
	}
	if warning != nil && !strings.Contains(text, warning.Error()) {
		text += "\nwarning: " + warning.Error()
	}
	states := errors.Join(unready, warning)
	if unready == nil && a.config.AwaitsStore != nil && a.config.AwaitsStore() {
		states = errors.Join(states, readiness.AwaitsStore)
	}
	readiness.Write(w.Header(), states)
	writeText(w, status, text)
}

// commandLine is pprof.Cmdline without the values of --set, which may be secrets.
func commandLine(w http.ResponseWriter, _ *http.Request) {
	writeText(w, http.StatusOK, strings.Join(hideSettings(os.Args), "\x00"))
}

func hideSettings(args []string) (out []string) {
	for i, arg := range args {
		setting, joined := strings.CutPrefix(arg, "--set=")
		if _, value, _ := strings.Cut(setting, "="); joined || (i > 0 && args[i-1] == "--set") {
			arg = strings.TrimSuffix(arg, value) + "[hidden]"
		}
		out = append(out, arg)
	}
	return out
}

func writeText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	// A client that has gone away is no concern of ours.
	_, _ = fmt.Fprintln(w, text)
}
