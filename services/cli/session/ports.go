package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/adminclient"
)

// Each process has an admin port, which speaks HTTP. This file finds the addresses of those ports and the certificate for them, so that
// a user with a saved context need not type them. The context may have the addresses. Otherwise the cluster reports them.

const (
	defaultAdminPort = "127.0.0.1:9644"
	// autoPorts is the value of --admin that leaves the addresses to the context.
	autoPorts = "auto"
)

// Service is a kind of process that has an admin port.
type Service struct {
	// file names its properties file, and kind is its report.Process.Kind.
	file, kind string
}

// The services that commands ask by themselves.
var (
	Controllers = Service{"controllerd", report.ControllerKind}
	Tiering     = Service{"tiering", "tiering instance"}
	gateways    = Service{"gateway", "gateway"}
)

// AllServices returns every kind of process.
func AllServices() []Service {
	return []Service{
		Controllers, {"storaged", report.NodeKind}, {"coordinatord", "coordinator"}, Tiering, {"mirroring", "mirroring instance"}, gateways,
	}
}

// Ports are the admin ports of a run. What --admin and --keystore leave open comes from a context, if that has the admin certificate.
type Ports struct {
	adminclient.Client
	Addresses []string
}

// AddFlags declares --admin, --keystore and --truststore.
func (p *Ports) AddFlags(c *cobra.Command, adminUsage string) {
	f := c.Flags()
	f.StringSliceVar(&p.Addresses, "admin", nil, adminUsage)
	f.StringVar(&p.Keystore, "keystore", "", "PEM `FILE` with a client key and certificate for the admin port, in place of the context's")
	f.StringVar(&p.Truststore, "truststore", "", "PEM `FILE` with the cluster's CA")
	c.MarkFlagsRequiredTogether("keystore", "truststore")
}

func (p *Ports) isAuto() bool { return slices.Equal(p.Addresses, []string{autoPorts}) }

// FindPorts completes p from the context, and reports whether the run then depends on that. Without the admin certificate it changes
// nothing: only TLS shows that an address which a process has reported leads to that cluster, and not to another on this host.
func (s *Session) FindPorts(ctx context.Context, p *Ports, of ...Service) (fromContext bool, err error) {
	auto := p.isAuto()
	if s.Cmd.Flags().Changed("admin") && len(p.Addresses) == 0 {
		return false, Usagef("--admin is empty")
	}
	name, c, err := s.contextForPorts()
	switch {
	case err != nil && (auto || s.contextName != ""):
		return false, err
	case c.Admin.Keystore == "" && auto:
		return false, noCertificate(name)
	// The context has no certificate, or the user has given another one and has not asked for the context.
	case c.Admin.Keystore == "", p.Keystore != "" && !auto && s.contextName == "":
		return false, nil
	}
	certified := p.Client
	if p.Keystore == "" {
		certified.Keystore = c.Admin.Keystore
		certified.Truststore = c.Admin.Truststore
	}
	if auto || len(p.Addresses) == 0 {
		p.Addresses, err = s.portsOf(ctx, name, c.Admin, of)
	} else if s.contextName == "" && !s.accept(ctx, certified, p.Addresses, name) {
		return false, nil
	}
	p.Client = certified
	s.Target.Context = name
	s.Target.Protected = c.Protected
	return true, err
}

func noCertificate(name string) error {
	return fmt.Errorf("finding the admin ports needs a context with the admin certificate: run 'chancery contexts set %s' with --dir FOLDER, "+
		"or with --keystore and --truststore", cmp.Or(name, "NAME"))
}

// contextForPorts returns the context that applies, if any. It does not load its Kafka settings, which the admin ports do not need.
func (s *Session) contextForPorts() (name string, c connect.Context, _ error) {
	if s.contextName == "" && (slices.ContainsFunc(clusterFlags, s.Cmd.Flags().Changed) || s.Getenv("CHANCERY_BOOTSTRAP_SERVER") != "") {
		return "", c, nil
	}
	all, err := connect.LoadContexts(s.Getenv)
	if err != nil {
		return "", c, err
	}
	name = cmp.Or(s.contextName, all.CurrentName(s.Getenv))
	if name != "" {
		c, err = all.Find(name)
	}
	return name, c, err
}

// accept reports whether typed addresses take the current context's certificate. They may be those of quite another cluster.
func (s *Session) accept(ctx context.Context, certified adminclient.Client, addresses []string, name string) bool {
	errs := certified.Probe(ctx, addresses, "/livez")
	if slices.Contains(errs, nil) {
		return true
	}
	if dial, _ := errors.AsType[*net.OpError](errs[0]); (dial == nil || dial.Op != "dial") && !errors.Is(errs[0], http.ErrSchemeMismatch) {
		s.Say("warning: going on without the admin certificate of context %q: %v", name, errs[0])
	}
	return false
}

// portsOf returns the admin ports of some services. It asks the cluster, which knows who runs now. For controllers it prefers the
// context's addresses, because they are needed when the cluster is down, or before they have joined it.
func (s *Session) portsOf(ctx context.Context, name string, access connect.AdminAccess, services []Service) (ports []string, _ error) {
	processes := sync.OnceValues(func() ([]report.Process, error) { return s.processesOf(ctx, name) })
	for _, service := range services {
		known, err := access.PortsOf(service.file)
		if err != nil {
			return nil, fmt.Errorf("context %q: %w", name, err)
		}
		if service != Controllers || len(known) == 0 {
			all, _ := processes() // It matters only if no port is found.
			known = reportedOr(known, all, service, len(services) > 1)
		}
		ports = append(ports, known...)
	}
	if len(ports) > 0 {
		return lists.Distinct(ports), nil
	}
	const advice = "Name the admin ports with --admin. A context knows them without the cluster after 'chancery contexts set' with --dir, " +
		"or with --controllers."
	if _, err := processes(); err != nil {
		return nil, WithAdvice(fmt.Errorf("cannot ask the cluster of context %q for its admin ports: %w", name, err), advice)
	}
	return nil, WithAdvice(fmt.Errorf("in the cluster of context %q, no running %s has reported an admin port", name, services[0].kind), advice)
}

// reportedOr returns the ports that the cluster reports for a service. It returns the context's known ones instead, if there are any,
// when no process is reported or one has not told its port yet.
func reportedOr(known []string, all []report.Process, service Service, withFenced bool) []string {
	reported := lists.Pick(all, func(p report.Process) (string, bool) {
		return p.AdminAddress, p.Kind == service.kind && (withFenced || !p.Fenced)
	})
	if len(known) > 0 && (len(reported) == 0 || slices.Contains(reported, "")) {
		return known
	}
	return slices.DeleteFunc(reported, func(address string) bool { return address == "" })
}

// processesOf has a client of its own, so that a cluster that is down does not end the command.
func (s *Session) processesOf(ctx context.Context, name string) ([]report.Process, error) {
	asking := &Session{Env: s.Env, Cmd: s.Cmd, Timeout: min(s.Timeout, 2*adminclient.ProbeTimeout), contextName: name}
	ctx, cancel := asking.Step(ctx)
	defer cancel()
	if err := asking.open(ctx, cancel); err != nil {
		return nil, err
	}
	defer asking.Client.Close()
	result, err := report.Processes.Get(ctx, asking.Client, report.Query{})
	if unreachable := asking.Unreachable(); unreachable != nil && err != nil {
		return nil, unreachable
	}
	return result.Rows, err
}
