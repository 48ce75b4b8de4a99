package report

import "time"

// Processes has a row for each registered process. It needs Describe on the cluster, and is refused to tenants.
const Processes Kind[Process] = "processes"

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
	// Described is false in `chancery all`, and if the process or the active controller is older than 1.0. Its setup then has at most
	// the machine, the version and the zone.
	Described bool `json:"described"`
	Setup
	// Drain is set for a storage node that is leaving, from release 1.1 on.
	Drain Drain `json:"drain,omitempty"`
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
	// ListenersWithoutACLs are a controller's own, if its file has no authorizer and its release is 1.0.
	ListenersWithoutACLs []string `json:"listeners_without_acls,omitempty"`
	// CertificateExpiry is that of its certificate for other services.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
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
	// CertificateExpiry is zero without TLS.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	// Authenticates means that each client must log in, or show a certificate.
	Authenticates bool `json:"authenticates,omitempty"`
}
