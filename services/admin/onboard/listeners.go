package onboard

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// chooseListener returns the rows of the tenant's gateways for one listener: the one that is asked for, its own, or the first shared one.
// Those of the default pool follow those of another. They lead clients to the tenant's pool, also after it has got a new one.
func chooseListener(all report.Result[report.Listener], t *tenant.Tenant, others *tenant.Set, asked string) ([]report.Listener, error) {
	var usable []report.Listener
	problems := slices.Clone(all.Missing)
	for _, l := range all.Rows {
		if asked != "" && !strings.EqualFold(l.Name, asked) || l.Pool != t.Pools.Gateway {
			continue
		}
		if err := checkListener(l, others); err != nil {
			problems = append(problems, err.Error())
			continue
		}
		usable = append(usable, l)
	}
	if len(all.Rows) > 0 && !slices.ContainsFunc(all.Rows, func(l report.Listener) bool { return l.Pool == t.Pools.Gateway }) {
		problems = append(problems, fmt.Sprintf("no gateway of pool %s has one", t.Pools.Gateway))
	}
	if len(usable) == 0 {
		return nil, noListener(asked, problems)
	}
	own := slices.IndexFunc(usable, func(l report.Listener) bool { return slices.Contains(t.Listeners, l.Name) })
	name := usable[max(own, 0)].Name
	if t.Pools.Gateway != nodepool.Default {
		usable = append(usable, lists.Filter(all.Rows, func(l report.Listener) bool {
			return l.Pool == nodepool.Default && checkListener(l, others) == nil
		})...)
	}
	return slices.DeleteFunc(usable, func(l report.Listener) bool { return l.Name != name }), nil
}

func checkListener(l report.Listener, others *tenant.Set) error {
	if scramOf(l) == "" {
		return fmt.Errorf("listener %s has no SCRAM mechanism", l.Name)
	}
	serverName := ""
	if hasTLS(l) {
		serverName, _, _ = net.SplitHostPort(l.Address) // The gateway has joined them.
	}
	if owner := others.Addressed(l.Name, serverName); owner != nil {
		return fmt.Errorf("listener %s leads to tenant %s", l.Name, owner.Name)
	}
	return nil
}

func noListener(asked string, problems []string) error {
	const need = "nothing was changed: the user needs a listener with SCRAM in the gateways' tenant.listener.names, but "
	switch {
	case len(problems) > 0:
		slices.Sort(problems)
		return errors.New(need + strings.Join(slices.Compact(problems), "; "))
	case asked != "":
		return fmt.Errorf(need+"%.100q is not among them", asked)
	}
	return errors.New(need + "that setting is empty")
}

// scramOf returns a listener's strongest SCRAM mechanism, if it has one.
func scramOf(l report.Listener) string {
	for _, mechanism := range []string{"SCRAM-SHA-512", "SCRAM-SHA-256"} {
		if slices.Contains(l.Mechanisms, mechanism) {
			return mechanism
		}
	}
	return ""
}

func hasTLS(l report.Listener) bool { return l.Protocol == "SASL_SSL" }
