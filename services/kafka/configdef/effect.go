package configdef

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Effect says when a change of a config takes effect.
type Effect string

// The effects.
const (
	// AtOnce configs can be changed while the cluster runs.
	AtOnce Effect = "at once"
	// AfterRestart configs are read from the properties of a process when it starts.
	AfterRestart Effect = "after a restart"
	// Never is for configs that are accepted only so that Kafka's files and tools work.
	Never Effect = "never"
)

// Effect returns when a change of the config takes effect.
func (d *Def) Effect() Effect {
	switch {
	case d.Unused != "":
		return Never
	case d.Mode == ReadOnly, d.ReadAtStart:
		return AfterRestart
	}
	return AtOnce
}

// documentation is the only place in Kafka's protocol that can tell a client about a config without effect.
func (d *Def) documentation() string {
	if d.Effect() == Never {
		return d.Doc + " No effect in Chancery: " + d.Unused
	}
	return d.Doc
}

// checkApplicable refuses dynamic values that would be shown as a broker's while it goes on with others. Values that are stored
// already may stay, so that they block no other change.
func checkApplicable(configs, stored map[string]string) error {
	var refused []string
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		d := Lookup(BrokerResource, name)
		old, isStored := stored[name]
		if d != nil && d.Effect() == AfterRestart && (!isStored || old != configs[name]) {
			refused = append(refused, name)
		}
	}
	if len(refused) > 0 {
		return errcode.InvalidRequest.Errorf("Cannot update these configs dynamically: %s. Set them in the properties file, and restart the process.",
			bracketed(refused))
	}
	return nil
}

// The values of Def.Unused that several configs share.
const (
	noThreadPool    = "Goroutines do this work, on all cores. GOMAXPROCS limits the cores of a process."
	noTieringPool   = "Tiering has one pool for copies and deletions. Use remote.log.manager.copier.thread.pool.size."
	noKRaft         = "The metadata log is kept by etcd, not by KRaft. To tune elections, use controller.quorum.election.timeout.ms."
	noPurgatory     = "A waiting request is removed when it ends, so there is nothing to purge."
	noKerberos      = "Kerberos is not supported. Use SCRAM, OAUTHBEARER or client certificates."
	noBrokerLogin   = "Services call each other over gRPC. Secure that with cluster.ssl.keystore.location."
	noBrokerSocket  = "Services call each other over gRPC, which has its own timeouts."
	noJavaSecurity  = "TLS is not Java's. Restrict it with ssl.enabled.protocols and ssl.cipher.suites."
	noStoreType     = "JKS, PKCS12 and PEM are recognized by their content."
	noJavaMetrics   = "Metrics are at /metrics on admin.listeners."
	noJavaPolicy    = "Java plug-ins cannot be loaded, so this class is not enforced. State its rules with 'chancery policies set'."
	noJavaPlugin    = "Java plug-ins cannot be loaded. The built-in implementation is used."
	noOtherAssignor = "The built-in assignor is the only one."
	noOffload       = "The coordinator decides where it computes assignments."
	noWarmup        = "The built-in assignor creates no warm-up tasks. Use streams.num.standby.replicas."
	noWriteTuning   = "The coordinator batches its writes and sizes its buffers automatically."
	noStartTimeout  = "A process waits for the others until it is stopped. Let its supervisor watch /readyz."
	noUnstable      = "There are no unstable versions to turn on."
)
