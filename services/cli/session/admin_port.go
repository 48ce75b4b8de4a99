package session

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/report"
)

// adminPort is what --admin selects for the commands on tenants, policies and throttling. Each gateway has an admin port, which speaks
// HTTP and needs no Kafka login. Those commands can use it in place of Kafka's protocol.
type adminPort struct {
	// Ports has no addresses if the command uses Kafka's protocol.
	Ports
	JSON bool
}

func (p *adminPort) add(c *cobra.Command) {
	p.Of = "a gateway"
	p.AddFlags(c, "use the gateways' admin ports, `HOST:PORT,...`, instead of Kafka's protocol; "+autoPorts+" takes them from the context")
	c.Flags().BoolVar(&p.JSON, "json", false, "print one line of JSON, with the admin port's field names")
}

// find puts the gateways that answer first, since most commands ask only one.
func (p *adminPort) find(ctx context.Context, s *Session) error {
	auto := p.isAuto()
	if _, err := s.FindPorts(ctx, &p.Ports, gateways); err != nil || !auto {
		return err
	}
	if i := slices.Index(p.Probe(ctx, p.Addresses, "/readyz"), nil); i > 0 {
		p.Addresses[0], p.Addresses[i] = p.Addresses[i], p.Addresses[0]
	}
	return nil
}

// choosingPort wraps a command's Run, and first settles whether it uses an admin port. It does so with --admin or --keystore. It also
// falls back to this machine's port if no cluster is named, and only that port answers.
func choosingPort(run Runner) Runner {
	return func(ctx context.Context, s *Session, args []string) error {
		p := &s.Port
		if err := errors.Join(s.withoutClusterFlags("admin", "keystore"), s.Exclusive("json", "output")); err != nil {
			return err
		}
		servers, _ := s.Target.Servers() // The session has checked them.
		named := slices.ContainsFunc(clusterFlags, s.Cmd.Flags().Changed) || s.Target.Context != "" || !slices.Equal(servers, []string{connect.DefaultServer}) ||
			s.Getenv("CHANCERY_BOOTSTRAP_SERVER") != ""
		switch {
		case s.Cmd.Flags().Changed("admin"):
			if err := p.find(ctx, s); err != nil {
				return err
			}
		case p.Keystore != "":
			p.Addresses = []string{defaultAdminPort}
		case !named && onlyAdminPortAnswers(ctx, s):
			s.Say("No cluster is named, and %s does not admit this command; using --admin %s.", connect.DefaultServer, defaultAdminPort)
			p.Addresses = []string{defaultAdminPort}
			s.IgnoreConnectionFailures()
			var cancel context.CancelFunc
			ctx, cancel = s.Step(s.Cmd.Context()) // The failed connection has ended the other one.
			defer cancel()
		}
		if p.JSON {
			s.Format = output.FormatLine
		}
		return run(ctx, s, args)
	}
}

// onlyAdminPortAnswers reports whether this machine's admin port is open while the default Kafka address is of no use, because the
// listener has another port or wants a login.
func onlyAdminPortAnswers(ctx context.Context, s *Session) bool {
	port, err := (&net.Dialer{Timeout: connect.DialTimeout}).DialContext(ctx, "tcp", defaultAdminPort)
	if err != nil {
		return false
	}
	_ = port.Close()
	ctx, cancel := context.WithTimeout(ctx, connect.DialTimeout)
	defer cancel()
	_, err = report.Tenants.Get(ctx, s.Client, report.TenantQuery{Query: report.Query{Limit: 1}})
	return err != nil
}

func (p *adminPort) Used() bool { return len(p.Addresses) > 0 }

// AskEach returns the responses of the admin ports that answer, and the errors of the rest.
func AskEach[T any](ctx context.Context, p *adminPort, path string, q url.Values) (answers []T, _ error) {
	addresses := lists.Distinct(p.Addresses)
	all := make([]T, len(addresses))
	errs := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() { errs[i] = p.Ask(ctx, http.MethodGet, address, path, q, &all[i]) })
	}
	asking.Wait()
	for i, err := range errs {
		if err == nil {
			answers = append(answers, all[i])
		}
	}
	return answers, errors.Join(errs...)
}

// PortRows gets a report, or the same rows from a route of the admin port.
func PortRows[Q report.AdminQuerier, T any](ctx context.Context, s *Session, kind report.Kind[Q, T], path string, q Q) (rows []T, err error) {
	if !s.Port.Used() {
		return ReportRows(ctx, s, kind, q)
	}
	err = s.Port.Ask(ctx, http.MethodGet, s.Port.Addresses[0], path, q.Parameters(), &rows)
	return rows, err
}
