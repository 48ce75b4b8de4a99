package session

import (
	"context"

	"github.com/spf13/cobra"
)

// PortCommand is the run of a command that is defined outside this package, and calls the admin ports of one service.
type PortCommand struct {
	Ports
	*Session
	// Found means that the context has chosen the addresses. They are then those of all the service's processes.
	Found bool

	service Service
}

// PortCommand gives a command the flags that name admin ports. One that has the flags of ClusterOf shares those.
func (e Env) PortCommand(c *cobra.Command, service Service, adminUsage string, cluster *Cluster) *PortCommand {
	p := &PortCommand{Session: &Session{Env: e, Cmd: c, Timeout: defaultTimeout}, service: service}
	p.AddFlags(c, adminUsage+" (default: from the context if it has the admin certificate, or else "+defaultAdminPort+")")
	if cluster != nil {
		p.Session = cluster.s
	} else {
		p.addContextFlag(c.Flags())
	}
	return p
}

// MayAsk gives the command --confirm, for Session.Confirm and ConfirmRisk.
func (p *PortCommand) MayAsk() { p.addConfirmFlag(p.Cmd.Flags()) }

// Find settles the addresses and the certificate.
func (p *PortCommand) Find(ctx context.Context) error {
	if p.Cmd.Flags().Changed("context") && p.contextName == "" {
		return Usagef("--context is empty")
	}
	typed := p.Cmd.Flags().Changed("admin") && !p.isAuto()
	fromContext, err := p.FindPorts(ctx, &p.Ports, p.service)
	switch {
	case err != nil:
		return err
	case !fromContext && p.contextName != "" && p.Keystore == "":
		return noCertificate(p.contextName)
	case len(p.Addresses) == 0:
		p.Addresses = []string{defaultAdminPort}
	}
	p.Found = fromContext && !typed
	return nil
}
