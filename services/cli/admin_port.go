package cli

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/adminclient"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/kafka/report"
)

const defaultAdminPort = "127.0.0.1:9644"

// adminPort is what --admin selects for the commands on tenants and throttling. It needs no Kafka login.
type adminPort struct {
	adminclient.Client
	// addresses is empty if the command uses Kafka's protocol.
	addresses []string
	json      bool
}

// buildWith is build for a command that can also use the admin port.
func (e Env) buildWith(p *adminPort, spec command) *cobra.Command {
	p.Of = "a gateway"
	run := spec.run
	spec.addFlags(func(f *pflag.FlagSet) {
		f.StringSliceVar(&p.addresses, "admin", nil, "use the gateways' admin ports, `HOST:PORT,...`, instead of Kafka's protocol")
		f.StringVar(&p.Keystore, "keystore", "", "PEM `FILE` with a client key and certificate for the admin port")
		f.StringVar(&p.Truststore, "truststore", "", "PEM `FILE` with the cluster's CA")
		f.BoolVar(&p.json, "json", false, "print one line of JSON, with the admin port's field names")
	})
	spec.run = func(ctx context.Context, s *session, args []string) error {
		kafkaFlags := []string{"bootstrap-server", "command-config", "property", "context"}
		if err := errors.Join(s.exclusive("admin", kafkaFlags...), s.exclusive("keystore", kafkaFlags...), s.exclusive("json", "output")); err != nil {
			return err
		}
		servers, _ := s.target.Servers() // The session has checked them.
		named := slices.ContainsFunc(kafkaFlags, s.cmd.Flags().Changed) || s.target.Context != "" || !slices.Equal(servers, []string{connect.DefaultServer}) ||
			s.Getenv("CHANCERY_BOOTSTRAP_SERVER") != ""
		switch {
		case len(p.addresses) > 0:
		case s.cmd.Flags().Changed("admin"):
			return usagef("--admin is empty")
		case p.Keystore != "":
			p.addresses = []string{defaultAdminPort}
		case !named && onlyAdminPortAnswers(ctx, s):
			s.say("No cluster is named, and %s does not admit this command; using --admin %s.", connect.DefaultServer, defaultAdminPort)
			p.addresses, s.reach = []string{defaultAdminPort}, nil
			var cancel context.CancelFunc
			ctx, cancel = s.step(s.cmd.Context()) // The failed connection has ended the other one.
			defer cancel()
		}
		return run(ctx, s, args)
	}
	c := e.build(spec)
	c.MarkFlagsRequiredTogether("keystore", "truststore")
	return c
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
	addresses := slices.Compact(slices.Sorted(slices.Values(p.addresses)))
	all, errs := make([]T, len(addresses)), make([]error, len(addresses))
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

// printLine is the output of --json.
func (s *session) printLine(data any) error { return json.NewEncoder(s.cmd.OutOrStdout()).Encode(data) }
