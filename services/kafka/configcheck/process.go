package configcheck

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// Process is what decides whether a static setting has an effect.
type Process struct {
	Node *configdef.Node
	// Service is the command that runs it, such as "gateway" or "all".
	Service string
	// Protocols has the security protocol of each listener, by its name in lower case. It is empty if the process has no gateway.
	Protocols map[string]string
}

// rule makes some keys pointless.
type rule struct {
	keys    string
	applies bool
	reason  string
}

// WhyNoEffect says why a key that is set has no effect; empty if it has one. The object store's keys are for tiering to judge.
func (p Process) WhyNoEffect(key string) string {
	name := key
	if d := configdef.Lookup(configdef.BrokerResource, key); d != nil {
		if reason := byDefinition(d, key); reason != "" {
			return reason
		}
		if key == string(configdef.InternalTopicsPool) {
			return "No file moves data. Use 'chancery configs set cluster'."
		}
		name = d.Name
	} else if configdef.Matches("rlmm.config.* remote.log.metadata.*", key) {
		return unknown(configdef.BrokerResource, "rlmm.config."+strings.TrimPrefix(key, "rlmm.config."))
	}
	for _, r := range slices.Concat(p.listenerRules(key), p.overrides(), p.switches()) {
		if r.applies && configdef.Matches(r.keys, name) {
			return r.reason
		}
	}
	return ""
}

// WhyElsewhere says which service's file a key belongs in; empty if this process's counts. The line of a process that acts on a
// cluster-wide setting does, until the cluster has stored a value.
func (p Process) WhyElsewhere(key string) string {
	scope := configdef.ScopeOf(key)
	runs := configdef.ServicesOf(p.Service)
	switch {
	case key == "authorizer.class.name", key == "allow.everyone.if.no.acl.found" && p.runs("controllerd"):
		return "" // Admin ports and controllers' listeners follow their own files.
	case p.isDefaultOfAutoCreation(key):
		return ""
	case scope.Kind == configdef.ClusterScope && !scope.ReadBy.Has(runs):
		return "The cluster takes it from the files of " + scope.Files.String() + "."
	case scope.Kind != "" && !scope.ReadBy.Has(runs):
		return "It is read only by " + scope.ReadBy.String() + "."
	}
	return ""
}

// Condition says what a key's effect depends on that the file cannot show; empty if there is nothing.
func (p Process) Condition(key string) string {
	if p.Service == "all" && configdef.AuthorizerClassName.Of(p.Node) == "" && configdef.Matches("super.users allow.everyone.if.no.acl.found", key) {
		return "It needs authorizer.class.name, unless the cluster has kept one."
	}
	if p.isDefaultOfAutoCreation(key) {
		return "It applies only to automatically created topics, and only if no controller's file sets it."
	}
	return ""
}

func (p Process) isDefaultOfAutoCreation(key string) bool {
	return p.Service == "gateway" && configdef.Matches("num.partitions default.replication.factor", key)
}

func (p Process) runs(service string) bool { return p.Service == service || p.Service == "all" }

// overrides are about keys whose place something else takes.
func (p Process) overrides() []rule {
	n := p.Node
	by := func(winner, keys string) rule {
		return rule{keys, n.Sets(winner), winner + " overrides it. Remove one of them."}
	}
	return []rule{
		by("log.retention.ms", "log.retention.minutes log.retention.hours"),
		by("log.retention.minutes", "log.retention.hours"),
		by("log.roll.ms", "log.roll.hours"),
		by("log.roll.jitter.ms", "log.roll.jitter.hours"),
		{"log.dir", !slices.Equal(configdef.LogDir.Of(n), configdef.LogDirs.Of(n)), "The data is where log.dirs or --data says. Use one of those."},
		{"admin.listeners", len(configdef.AdminListeners.Of(n)) > 1, "Only its first address is used. Remove the others."},
		{"replica.selector.class", configdef.ReplicaSelectorClass.Of(n) != configdef.RackAwareSelector,
			"Java plug-ins cannot be loaded. Only " + configdef.RackAwareSelector + " is built in."},
		{"grpc.* advertised.grpc.listeners fetch.file.passing.enable gateway.config.file controller.quorum.bootstrap.servers controller.quorum.listener",
			p.Service == "all", "The services of 'chancery all' call each other within the process."},
	}
}

// switches are about the keys of features that are off. Only the service with the feature can tell: the others may share its keys,
// but not its switch.
func (p Process) switches() []rule {
	n := p.Node
	needs := func(service, what string, isOn bool, keys string) rule {
		return rule{keys, p.runs(service) && !isOn, "It needs " + what + "."}
	}
	flag := func(service string, key configdef.BrokerKey[bool], keys string) rule {
		return needs(service, string(key)+"=true", key.Of(n), keys)
	}
	text := func(service string, key configdef.BrokerKey[string], keys string) rule {
		return needs(service, string(key), key.Of(n) != "", keys)
	}
	list := func(service string, key configdef.BrokerKey[[]string], keys string) rule {
		return needs(service, string(key), len(key.Of(n)) > 0, keys)
	}
	return []rule{
		flag("tiering", configdef.RemoteLogStorageSystemEnable, "remote.log.storage.manager.* remote.log.manager.* remote.log.reader.* "+
			"remote.log.index.* log.local.retention.* log.remote.copy.* log.relay.enable relay.*"),
		flag("controllerd", configdef.RemoteLogStorageSystemEnable, "log.remote.storage.enable"),
		flag("tiering", configdef.RecoveryPointsEnable, "recovery.points.*.ms"),
		needs("controllerd", "recovery.points.enable=true", configdef.RecoveryPointsEnable.Of(n) || configdef.RecoveryRestoreNodes.Of(n) > 0,
			"recovery.points.key.file"),
		needs("controllerd", "recovery.restore.nodes", configdef.RecoveryRestoreNodes.Of(n) > 0, "recovery.restore.at recovery.restore.partial"),
		list("controllerd", configdef.ControllerEtcdEndpoints, "controller.etcd.ssl.* controller.etcd.username controller.etcd.password"),
		flag("controllerd", configdef.AutoLeaderRebalanceEnable, "leader.imbalance.check.interval.seconds"),
		text("controllerd", configdef.DelegationTokenSecretKey, "delegation.token.*.ms"),
		flag("storaged", configdef.LogCleanerEnable, "log.cleaner.threads log.cleaner.*.*"),
		list("gateway", configdef.ConsoleListeners, "console.*"),
		text("gateway", configdef.ConsoleOIDCIssuerURL, "console.oidc.*"),
		list("gateway", configdef.SchemaRegistryListeners, "schema.registry.listener.names schema.registry.advertised.listeners"),
		flag("gateway", configdef.RemoteFetchPacingEnable, "remote.fetch.pacing.*.*"),
		needs(p.Service, "cluster.ssl.keystore.location", configdef.ClusterSSLKeystoreLocation.Of(n) != "" || configdef.ClusterSSLMode.Of(n) == "plaintext",
			"cluster.ssl.*"),
		list(p.Service, configdef.ConfigProviders, "config.providers.*"),
	}
}

// listenerRules are about a key for all listeners, or with a prefix for one.
func (p Process) listenerRules(key string) []rule {
	if len(p.Protocols) == 0 {
		return nil
	}
	prefixed := strings.HasPrefix(key, "listener.name.")
	var exists, tls, tlsOnly, sasl, oauth, namesMechanism bool
	for name, protocol := range p.Protocols {
		if prefixed && !strings.HasPrefix(key, configdef.ListenerKey(name, "", "")) {
			continue
		}
		exists = true
		tls = tls || strings.HasSuffix(protocol, "SSL")
		tlsOnly = tlsOnly || protocol == "SSL"
		if !strings.HasPrefix(protocol, "SASL") {
			continue
		}
		sasl = true
		for _, mechanism := range configdef.SASLEnabledMechanisms.Of(p.Node.ForListener(name, "")) {
			oauth = oauth || mechanism == "OAUTHBEARER"
			namesMechanism = namesMechanism || strings.HasPrefix(key, configdef.ListenerKey(name, mechanism, ""))
		}
	}
	const see = " See listeners and listener.security.protocol.map."
	return []rule{
		{"*", !exists, "There is no such listener. The prefix needs a name from listeners, in lower case."},
		{"ssl.*", !tls, "It needs a listener with SSL or SASL_SSL." + see},
		{"sasl.* connections.max.reauth.ms java.security.auth.login.config", !sasl, "It needs a listener with SASL_PLAINTEXT or SASL_SSL." + see},
		{"principal.builder.class", !tls && !sasl, "It needs a listener with TLS or SASL." + see},
		{"sasl.oauthbearer.*", !oauth, "It needs OAUTHBEARER in sasl.enabled.mechanisms."},
		{"ssl.client.auth", !prefixed && !tlsOnly, "A SASL_SSL listener reads it only with the prefix listener.name.NAME."},
		{"sasl.jaas.config sasl.server.callback.handler.class", !namesMechanism,
			"It needs the prefix listener.name.NAME.MECHANISM, in lower case, with one of sasl.enabled.mechanisms."},
	}
}
