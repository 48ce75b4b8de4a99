package clustersettings

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
)

// This file keeps a gateway with an outdated file from opening a secured cluster. A listener is open if it admits the operator's clients
// without a login, as User:ANONYMOUS. It is closed if the gateway denies that user everything there.

// Whatever User:ANONYMOUS may do, it may do because of who can reach the listeners without a login. So a file that lacks the authorizer
// serves that user only at addresses where a file with the authorizer does, or last did. A listener's name says nothing about its reach.

// openListenersKey has those addresses. It is missing until all gateways with the authorizer have declared theirs.
const openListenersKey = "open.listeners"

// openListeners returns the addresses at which a file admits the operator's clients without a login. It is never nil.
func openListeners(node *configdef.Node) []string {
	addresses := []string{}
	ofTenants := configdef.SplitList(strings.ToUpper(node.Static("tenant.listener.names")))
	for _, entry := range configdef.Listeners.Of(node) {
		name, address := splitListener(entry)
		if !slices.Contains(ofTenants, name) && !needsLogin(node, name) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// splitListener returns a listener's name and address in one spelling.
func splitListener(entry string) (name, address string) {
	name, address, _ = strings.Cut(entry, "://")
	for _, everywhere := range []string{"0.0.0.0:", "[::]:"} {
		if port, ok := strings.CutPrefix(address, everywhere); ok {
			address = ":" + port
		}
	}
	return strings.ToUpper(name), strings.Replace(strings.ToLower(address), "localhost:", "127.0.0.1:", 1)
}

func needsLogin(node *configdef.Node, listener string) bool {
	protocol := listener
	for _, pair := range configdef.SplitList(strings.ToUpper(configdef.ListenerSecurityProtocolMap.Of(node))) {
		if name, mapped, _ := strings.Cut(pair, ":"); strings.TrimSpace(name) == listener {
			protocol = strings.TrimSpace(mapped)
		}
	}
	if protocol == "SSL" {
		return strings.EqualFold(configdef.SSLClientAuth.Of(node.ForListener(listener, "")), "required")
	}
	return strings.HasPrefix(protocol, "SASL_")
}

// isClosed reports whether an address reaches further than the stored ones. One for all interfaces includes each single interface.
func isClosed(image metadata.Reader, address string) bool {
	stored, isKnown := image.Config(metadata.ResourceSettings, stateResource)[openListenersKey]
	everywhere := address[max(0, strings.LastIndex(address, ":")):]
	return isKnown && !slices.ContainsFunc(splitList(stored), func(open string) bool { return open == address || open == everywhere })
}

// ClosedListeners returns the names of the listeners on which a file that lacks the cluster's authorizer denies User:ANONYMOUS everything.
func ClosedListeners(image metadata.Reader, own *configdef.Node) (names []string) {
	for _, entry := range configdef.Listeners.Of(own) {
		if name, address := splitListener(entry); isClosed(image, address) {
			names = append(names, name)
		}
	}
	return names
}

// EndsLogins reports whether a file would give everybody the operator's rights in a cluster that is known to admit nobody to them
// without a login. With an authorizer it would not, because that closes such a listener.
func (c *Cluster) EndsLogins(own *configdef.Node) bool {
	if c.hasAuthorizer() || len(openListeners(own)) == 0 {
		return false
	}
	gateways := c.processes.of(configdef.Gateway)
	switch {
	case len(gateways) == 0:
		return false
	case gateways[0].isWhole:
		return len(gateways[0].OpenListeners) == 0
	}
	mayBeOpen := func(p process) bool { return p.File == nil || p.OpenListeners == nil || len(p.OpenListeners) > 0 }
	return configdef.AuthorizerClassName.Of(own) == "" && !slices.ContainsFunc(gateways, mayBeOpen)
}

// decideOpenListeners returns the record that updates openListenersKey, if it has to change: to the open addresses of the gateways whose
// files have the authorizer. steady means that no process has come or gone for a while.
func (c *Cluster) decideOpenListeners(steady bool) []metarecord.Record {
	gateways := c.processes.of(configdef.Gateway).declared()
	secured := gateways.where(process.hasAuthorizer)
	if len(secured) == 0 || slices.ContainsFunc(secured, func(p process) bool { return p.OpenListeners == nil }) {
		return nil
	}
	var open []string
	for _, p := range secured {
		open = append(open, p.OpenListeners...)
	}
	current, isStored := c.stored(stateResource)[openListenersKey]
	for _, address := range splitList(current) {
		// The gateway that had the address with the authorizer may be restarting, or may have its former file back.
		isInUse := slices.ContainsFunc(gateways, func(p process) bool { return slices.Contains(p.OpenListeners, address) })
		if c.hasAuthorizer() && (isInUse || !steady) {
			open = append(open, address)
		}
	}
	next := sortedList(open, ";")
	if isStored && next == current {
		return nil
	}
	return []metarecord.Record{record(stateResource, openListenersKey, &next)}
}

// closures reports the listeners that deny clients without a login everything.
func (c *Cluster) closures() (all []report.Disagreement) {
	for _, p := range c.processes.of(configdef.Gateway).declared() {
		if !c.hasAuthorizer() || p.hasAuthorizer() || slices.Contains(splitList(p.Compared[superUsers]), principal.Anonymous) {
			continue
		}
		for _, address := range p.OpenListeners {
			if isClosed(c.image, address) {
				all = append(all, report.Disagreement{
					Kind: report.Closed, Key: "listeners", Process: p.String(), Value: address + " without a login",
					Other: theCluster, OtherValue: cmp.Or(c.stored(stateResource)[openListenersKey], "no such listener"),
				})
			}
		}
	}
	return all
}
