package cli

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
	"chancery.example/chancery.git/services/cli/adminclient"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/extensions/report"
)

const defaultAdminPort = "127.0.0.1:9644"

// adminPort is what --admin selects for the commands on tenants and throttling. It needs no Kafka login.
type adminPort struct {
	adminclient.Client
	// addresses is empty if the command uses Kafka's protocol.
	addresses []string
	json      bool
}

func (p *adminPort) add(c *cobra.Command) {
	f := c.Flags()
	p.Of = "a gateway"
	f.StringSliceVar(&p.addresses, "admin", nil, "use the gateways' admin ports, `HOST:PORT,...`, instead of Kafka's protocol")
	f.StringVar(&p.Keystore, "keystore", "", "PEM `FILE` with a client key and certificate for the admin port")
	f.StringVar(&p.Truststore, "truststore", "", "PEM `FILE` with the cluster's CA")
	f.BoolVar(&p.json, "json", false, "print one line of JSON, with the admin port's field names")
	c.MarkFlagsRequiredTogether("keystore", "truststore")
}

// choosingPort settles whether a run uses the admin port.
func choosingPort(run runner) runner {
	return func(ctx context.Context, s *session, args []string) error {
		p := &s.port
		if err := errors.Join(s.withoutClusterFlags("admin", "keystore"), s.exclusive("json", "output")); err != nil {
			return err
		}
		servers, _ := s.target.Servers() // The session has checked them.
		named := slices.ContainsFunc(clusterFlags, s.cmd.Flags().Changed) || s.target.Context != "" || !slices.Equal(servers, []string{connect.DefaultServer}) ||
			s.Getenv("CHANCERY_BOOTSTRAP_SERVER") != ""
		switch {
		case len(p.addresses) > 0:
		case s.cmd.Flags().Changed("admin"):
			return usagef("--admin is empty")
		case p.Keystore != "":
			p.addresses = []string{defaultAdminPort}
		case !named && onlyAdminPortAnswers(ctx, s):
			s.say("No cluster is named, and %s does not admit this command; using --admin %s.", connect.DefaultServer, defaultAdminPort)
			p.addresses = []string{defaultAdminPort}
			s.reach = nil
			var cancel context.CancelFunc
			ctx, cancel = s.step(s.cmd.Context()) // The failed connection has ended the other one.
			defer cancel()
		}
		if p.json {
			s.format = formatLine
		}
		return run(ctx, s, args)
	}
}

// onlyAdminPortAnswers keeps command lines working that rely on the local admin port, on a host whose Kafka listener has another
// port or wants a login.
func onlyAdminPortAnswers(ctx context.Context, s *session) bool {
	port, err := (&net.Dialer{Timeout: connect.DialTimeout}).DialContext(ctx, "tcp", defaultAdminPort)
	if err != nil {
		return false
	}
	_ = port.Close()
	ctx, cancel := context.WithTimeout(ctx, connect.DialTimeout)
	defer cancel()
	_, err = report.Tenants.Get(ctx, s.client, report.Query{Limit: 1})
	return err != nil
}

func (p *adminPort) used() bool { return len(p.addresses) > 0 }

// askEach returns the responses of the admin ports that answer, and the errors of the rest.
func askEach[T any](ctx context.Context, p *adminPort, path string, q url.Values) (answers []T, _ error) {
	addresses := lists.Distinct(p.addresses)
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

// portRows gets a report, or the same rows from a route of the admin port.
func portRows[T any](ctx context.Context, s *session, kind report.Kind[T], path string, q report.Query) (rows []T, err error) {
	if !s.port.used() {
		return reportRows(ctx, s, kind, q)
	}
	params := url.Values{"tenant": {q.TenantName}, "from": {q.From}, "to": {q.To}}
	if q.Rule != nil {
		params.Set("rule", q.Rule.Encode())
	}
	err = s.port.Ask(ctx, http.MethodGet, s.port.addresses[0], path, params, &rows)
	return rows, err
}
