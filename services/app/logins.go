package app

import (
	"context"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// hasDefaultListener reports whether nobody has written the listeners. The flag of `chancery all` names only an address, and no protocol.
func (p *parts) hasDefaultListener() bool {
	where := p.settings.Where("listeners")
	return where == "" || where == listenFlag || where == allDefault
}

// loginCheck keeps a gateway from opening a cluster only because the line for its listeners is missing.
type loginCheck struct {
	closer
	p *parts
}

func buildLoginCheck(p *parts) (lifecycle.Service, error) {
	if !p.hasDefaultListener() {
		return nil, nil
	}
	return loginCheck{func() error { return nil }, p}, nil
}

// Start fails if the listener would open the cluster.
func (c loginCheck) Start(context.Context) error {
	if !clustersettings.Read(c.p.image()).EndsLogins(c.p.node) {
		return nil
	}
	if c.p.target == Gateway {
		return fmt.Errorf("listeners is not set, and the default would open the cluster to everybody, whose gateways have only listeners "+
			"with logins or for tenants. Copy their lines for listeners and logins, or write listeners=%s to admit clients without a login",
			strings.Join(configdef.Listeners.Of(c.p.node), ","))
	}
	return fmt.Errorf("this cluster has had only listeners with logins or for tenants, and the default one would open it to everybody. "+
		"Start it with its --config, or end the logins by starting it once with --set listeners=%s", c.p.node.Static("listeners"))
}
