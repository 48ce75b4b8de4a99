package diagnose

import (
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// checkClientVersions finds clients whose connections are closed for the version of a request. Nothing says which topic or group they
// are meant for.
func checkClientVersions(f *facts, c *findings) {
	for _, client := range f.unsupported {
		finding := Finding{
			Severity: Warning, Check: "unsupported-client", Summary: "too old for this cluster",
			Cause: "They send a version of a request that Kafka 4 has removed. Their connections are closed, which they report as EOF or a timeout.",
			Next:  "Upgrade them, or set the Kafka version in their settings to 2.1 or later.",
		}
		if client.Version > client.MaxVersion {
			finding.Summary = "too new for this cluster"
			finding.Cause = "They send a version of a request without asking whether it is supported. Their connections are closed."
			finding.Next = "Set the Kafka version in their settings to 4.4 or earlier."
		}
		if f.narrowed() {
			finding.Severity = Info
		}
		c.add(finding, "client", "%q of %q from %s: version %d of %s is not supported, only %d to %d", client.ClientID,
			tenantname.Principal(client.Principal).Show(f.Tenants), plain(client.Host), client.Version, plain(client.API), client.MinVersion, client.MaxVersion)
	}
}

// checkExposedProducers names the applications that need a setting. A gateway cannot see whether they have it, so this is only a note.
func checkExposedProducers(f *facts, c *findings) {
	for _, who := range f.exposed {
		finding := Finding{
			Severity: Info, Check: "exposed-producer", Summary: "whose transactions can hang after a change of gateways",
			Cause: "They add offsets to transactions with librdkafka. That call can hang after a producer has lost all its connections, " +
				"as an idle one does even when its gateway stops in order.",
			Next: "Give these producers metadata.recovery.strategy=none. The cluster cannot see that setting, so they stay listed.",
		}
		c.add(finding, "producer", "%q of %q from %s: %s %s", who.ClientID, tenantname.Principal(who.Principal).Show(f.Tenants), plain(who.Host),
			plain(who.SoftwareName), plain(who.SoftwareVersion))
	}
}
