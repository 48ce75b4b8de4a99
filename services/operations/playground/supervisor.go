package playground

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

const (
	// stopTimeout is how long processes have to shut down gracefully before they are killed, for each kind of service.
	stopTimeout = 30 * time.Second
	// killTimeout is how long a killed process may take to exit.
	killTimeout = 10 * time.Second
	// readyInterval is how often a starting process is polled for readiness.
	readyInterval = 25 * time.Millisecond
	// readyTimeout bounds one readiness probe.
	readyTimeout = time.Second
	// logTailBytes is how much of a failed process's log is shown.
	logTailBytes = 2048
)

// supervisor owns the processes of a playground.
type supervisor struct {
	config Config
	logger *slog.Logger

	// mu guards the set of processes. The slice is replaced and never changed.
	mu       sync.Mutex
	children []*child
	resized  resized
	ending   bool

	// removing serializes removals. Otherwise the last two gateways could be removed at once, each counting on the other to stay.
	removing sync.Mutex

	// askDown ends the run; downDone is closed when every process has exited.
	askDown  context.CancelFunc
	downDone chan struct{}

	// stateMu serializes writes to the state file; closed means that the file has been removed for good.
	stateMu sync.Mutex
	state   stateOnDisk
	closed  bool
}

// Run starts a cluster, prints its addresses once it is ready, and runs until ctx is done or a down command arrives. All children
// have exited when it returns.
func Run(ctx context.Context, c Config, out io.Writer, logger *slog.Logger) error {
	if err := c.Validate(); err != nil {
		return err
	}
	var err error
	c.Dir, err = filepath.Abs(c.Dir)
	if err != nil {
		return err
	}
	unlock, err := lockDir(c.Dir)
	if err != nil {
		return err
	}
	defer unlock()

	c.secrets, err = prepareSecrets(c)
	if err != nil {
		return err
	}
	s, err := newSupervisor(c, logger)
	if err != nil {
		return err
	}
	if err := checkPortsFree(c, s.all()); err != nil {
		return err
	}
	ctx, s.askDown = context.WithCancel(ctx)
	defer s.askDown()
	server, err := s.listen()
	if err != nil {
		return err
	}
	defer server.Close()
	runErr := s.run(ctx, out)
	endErr := errors.Join(s.endAll(), s.forget())
	close(s.downDone)
	// Answer the down command before exiting.
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return errors.Join(runErr, endErr, server.Shutdown(shutdownCtx))
}

// newSupervisor writes what the processes need; none runs yet.
func newSupervisor(c Config, logger *slog.Logger) (*supervisor, error) {
	r, err := readResized(c.Dir)
	if err != nil {
		return nil, err
	}
	c.Properties = withEndedAuthorizer(c.Properties, plan(c, r)[0])
	s := &supervisor{config: c, logger: logger, resized: r, downDone: make(chan struct{})}
	plans := plan(c, r)
	if err := checkQuorumStays(plans[0]); err != nil {
		return nil, err
	}
	for _, p := range plans {
		child, err := s.newChild(p)
		if err != nil {
			return nil, err
		}
		s.children = append(s.children, child)
	}
	if len(s.defaultGateways()) == 0 {
		return nil, fmt.Errorf("--gateways %d: those gateways were removed from %s; start it with the number that it had", c.Gateways, c.Dir)
	}
	return s, nil
}

// all returns the processes in the order in which they start.
func (s *supervisor) all() []*child {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.children
}

func (s *supervisor) defaultGateways() []*child {
	return slices.DeleteFunc(slices.Clone(s.all()), func(c *child) bool { return c.plan.service != serviceGateway || c.plan.pool != nodepool.Default })
}

// addresses returns one kind of address of each gateway of the default pool. They do for all clients, because those gateways direct a tenant
// to the gateways of its own pool.
func (s *supervisor) addresses(key string) (all []string) {
	for _, c := range s.defaultGateways() {
		all = append(all, c.plan.addresses[key])
	}
	return all
}

// listen opens the port for commands.
func (s *supervisor) listen() (*http.Server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for commands: %w", err)
	}
	s.state.PID = os.Getpid()
	s.state.Control = l.Addr().String()
	s.state.Secret = rand.Text()
	server := &http.Server{Handler: s.controlHandler(s.state.Secret), ReadHeaderTimeout: time.Minute}
	go func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.logger.Error("the command port failed", "error", err)
		}
	}()
	return server, nil
}

// run starts the processes and waits for a request to stop.
func (s *supervisor) run(ctx context.Context, out io.Writer) error {
	begin := time.Now()
	for _, c := range s.all() {
		if err := c.start(); err != nil {
			return err
		}
	}
	s.save()
	if err := s.awaitReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	fmt.Fprintf(out, "chancery playground is ready: Kafka on %s (%d processes, data in %s)\n%s%s",
		strings.Join(s.addresses(addressKafka), ","), len(s.all()), s.config.Dir, s.zoneLines()+s.tenantLines(),
		s.frontEndLine(ctx, "console", "/console")+s.frontEndLine(ctx, "schema registry", "/schema-registry"))
	if s.config.Secure {
		fmt.Fprintf(out, "Kafka's tools log in with --command-config %s\n", filepath.Join(s.config.Dir, clientsDir, SuperUser+".properties"))
	}
	s.logger.Info("playground is ready", "took", time.Since(begin).Round(time.Millisecond))
	<-ctx.Done()
	return nil
}

// frontEndLine says where the first gateway serves the console or the schema registry; it is empty if that has none. The gateway
// chooses the port, and a route of its admin port leads there.
func (s *supervisor) frontEndLine(ctx context.Context, what, route string) string {
	if got, _ := s.defaultGateways()[0].get(ctx, route); got.status == http.StatusFound {
		return "The " + what + " is at " + got.location + "\n"
	}
	return ""
}

// awaitReady waits until every process is ready, and fails if one exits first.
func (s *supervisor) awaitReady(ctx context.Context) error {
	g, groupCtx := errgroup.WithContext(ctx)
	for _, c := range s.all() {
		g.Go(func() error { return c.await(groupCtx, c.ready) })
	}
	if err := g.Wait(); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// await repeats a probe until it succeeds.
func (c *child) await(ctx context.Context, probe func(context.Context) error) error {
	c.mu.Lock()
	exited := c.exited
	c.mu.Unlock()
	tick := time.NewTicker(readyInterval)
	defer tick.Stop()
	for err := probe(ctx); err != nil; err = probe(ctx) {
		select {
		case <-tick.C:
		case <-exited:
			return fmt.Errorf("%s exited during startup; its log %s ends with:\n%s", c.plan.name, c.logPath, tail(c.logPath))
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w", c.plan.name, err)
		}
	}
	return nil
}

func (c *child) ready(ctx context.Context) error {
	_, err := c.get(ctx, "/readyz")
	return err
}

// get reads a route of the admin port.
func (c *child) get(ctx context.Context, path string) (reply, error) {
	// Another program on that port may accept the connection and never answer.
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return call(ctx, http.MethodGet, c.plan.addresses[addressAdmin]+path, nil)
}

// tail returns the end of a log, cut at a line boundary if truncated.
func tail(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	if len(data) > logTailBytes {
		data = data[len(data)-logTailBytes:]
		data = data[slices.Index(data, '\n')+1:]
	}
	return strings.TrimSpace(string(data))
}

func (s *supervisor) find(name string) (*child, error) {
	var names []string
	for _, c := range s.all() {
		if c.plan.name == name {
			return c, nil
		}
		names = append(names, c.plan.name)
	}
	return nil, fmt.Errorf("no process is called %q; there are %s", name, strings.Join(names, ", "))
}

func (s *supervisor) processes() []Process {
	var all []Process
	for _, c := range s.all() {
		all = append(all, c.info())
	}
	return all
}

// down requests shutdown and waits for it.
func (s *supervisor) down(ctx context.Context) error {
	s.askDown()
	select {
	case <-s.downDone:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// save rewrites the state file. A failure is only logged.
func (s *supervisor) save() {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	if s.closed {
		return
	}
	s.state.Bootstrap = s.addresses(addressKafka)
	s.state.Processes = s.processes()
	if err := writeJSON(filepath.Join(s.config.Dir, stateFile), s.state); err != nil {
		s.logger.Error("cannot write the state file", "error", err)
	}
}

// forget removes the state file once nothing is running.
func (s *supervisor) forget() error {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	s.closed = true
	err := os.Remove(filepath.Join(s.config.Dir, stateFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// endAll stops the processes service by service, dependents first, and kills those that take too long.
func (s *supervisor) endAll() error {
	s.mu.Lock()
	s.ending = true
	children := s.children
	s.mu.Unlock()
	var errs []error
	for len(children) > 0 {
		// The children are grouped by service, so those from first on are all processes of the last service.
		last := children[len(children)-1].plan.service
		first := slices.IndexFunc(children, func(c *child) bool { return c.plan.service == last })
		var g errgroup.Group
		for _, c := range children[first:] {
			g.Go(c.endSoon)
		}
		errs = append(errs, g.Wait())
		children = children[:first]
	}
	return errors.Join(errs...)
}

func (c *child) endSoon() error {
	if c.info().PID == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	err := c.end(ctx, syscall.SIGTERM, Stopped)
	if err == nil || ctx.Err() == nil {
		return nil // It stopped, or had just exited on its own.
	}
	killCtx, cancelKill := context.WithTimeout(context.Background(), killTimeout)
	defer cancelKill()
	return errors.Join(err, c.end(killCtx, syscall.SIGKILL, Killed))
}
