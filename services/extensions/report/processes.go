package report

import (
	"time"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Processes has a row for each registered process. It needs Describe on the cluster, and is refused to tenants.
const Processes Kind[Query, Process] = "processes"

// HiddenClients lists the listeners that see the address of a load balancer in place of their clients' own. Anybody may ask, because
// tenants write ACLs too.
const HiddenClients Kind[Query, HidingListener] = "hidden-clients"

// HidingListener is a row of HiddenClients.
type HidingListener struct {
	Name string `json:"name"`
}

// The values of Process.Kind that Service.Kind lacks.
const (
	NodeKind       = "node"
	ControllerKind = "controller"
)

// Process is a storage node, a controller or an instance of another service.
type Process struct {
	Kind   string `json:"kind"`
	ID     int32  `json:"id"`
	Fenced bool   `json:"fenced"`
	// Described is false in `chancery all`, and until the process has declared its file. Its setup then has at most
	// the machine, the version and the zone. The gateway that answers adds its own listeners, without IsOwn and IsLocal.
	Described bool `json:"described"`
	Setup
	// Drain is set for a storage node that is leaving.
	Drain Drain `json:"drain,omitempty"`
	// Pool is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// Demoted is set for a storage node that is to lead only where no other can.
	Demoted bool `json:"demoted,omitempty"`
	// These two are for gateways.
	EnforcesACLs    bool `json:"enforces_acls,omitempty"`
	TrustsAnonymous bool `json:"trusts_anonymous,omitempty"`
}

// Drain is how far a node that is leaving has come.
type Drain string

// A node is drained when it has no replica of any topic, and can then be stopped.
const (
	Draining Drain = "draining"
	Drained  Drain = "drained"
)

// Setup is what a process says of itself. It is stored in the metadata, so fields may only be added.
type Setup struct {
	// Machine is the name of its host or pod.
	Machine string `json:"machine,omitempty"`
	Version string `json:"version,omitempty"`
	Zone    string `json:"zone,omitempty"`
	// PlaintextAddress is where it serves other services, unless it requires mutual TLS there.
	PlaintextAddress string `json:"plaintext_address,omitempty"`
	// ListenersWithoutACLs are only in the declarations that controllers of release 1.0 have stored.
	ListenersWithoutACLs []string `json:"listeners_without_acls,omitempty"`
	// Validity is that of its certificate for other services.
	Validity
	// AdminAddress is where others reach its admin port. It is empty if it has none.
	AdminAddress string `json:"admin_address,omitempty"`
	// FromInit means that 'chancery init' has written its file.
	FromInit bool `json:"from_init,omitempty"`
	// Listeners are a gateway's.
	Listeners []ListenerSetup `json:"listeners,omitempty"`
}

// ListenerSetup describes a gateway's listener.
type ListenerSetup struct {
	Name string `json:"name"`
	// Address is the advertised one. IsOwn means that it is where the gateway itself listens.
	Address string `json:"address"`
	IsOwn   bool   `json:"is_own,omitempty"`
	// IsLocal means that it is bound to a loopback address.
	IsLocal bool `json:"is_local,omitempty"`
	// Validity is zero without TLS.
	Validity
	// TakesProxyHeaders means that it has proxy.protocol.sources.
	TakesProxyHeaders bool `json:"takes_proxy_headers,omitempty"`
	// Authenticates means that each client must log in, or show a certificate.
	Authenticates bool `json:"authenticates,omitempty"`
}

// Validity describes a certificate in use.
type Validity struct {
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	CertificateStart  time.Time `json:"certificate_start,omitzero"`
	// CertificateRenewed means that it has replaced another one while the process ran.
	CertificateRenewed bool `json:"certificate_renewed,omitempty"`
}

// HidingListeners returns those of a gateway that are known to see only their load balancer's address. Other load balancers than that
// of 'chancery init' may keep the clients' addresses without a PROXY header, which a gateway cannot tell.
func (s Setup) HidingListeners() (hiding []HidingListener) {
	for _, l := range s.Listeners {
		if s.FromInit && !l.IsOwn && !l.TakesProxyHeaders {
			hiding = append(hiding, HidingListener{l.Name})
		}
	}
	return hiding
}
