package adminport

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
)

// Right is what a caller of the admin port may do. Each includes those before it.
type Right int

// The rights.
const (
	// Probe covers health, and metrics without names that users chose.
	Probe Right = iota
	// Observe covers all metrics and status pages.
	Observe
	// Inspect covers checks that change nothing but are expensive.
	Inspect
	// Operate covers profiles and changes.
	Operate
	// Administer covers passwords. Even without ACLs, other accounts of the host do not get it, because such a cluster may still have logins.
	Administer
)

type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// allows reports whether a request's caller has a right.
func (a *Server) allows(r *http.Request, need Right) bool {
	var role mtls.Role
	if c, ok := r.Context().Value(connKey{}).(*mtls.Conn); ok {
		role, _ = c.Handshake() // It succeeded, or there would be no request.
	}
	switch {
	case role == mtls.Admin, need == Probe:
		return true
	case role == mtls.Monitor:
		return need <= Observe
	case a.config.Identity.Required():
		return false // With TLS required, being local proves nothing: behind a sidecar proxy every caller is local.
	case a.isRebound(r):
		return false
	case a.isLocal(r):
		return need <= Observe || (need <= Operate && !a.hasACLs()) || a.isOwnAccount(r)
	case a.config.HideNames:
		return false
	}
	return need <= Observe || (need == Inspect && !a.hasACLs())
}

func (a *Server) hasACLs() bool { return a.config.HasACLs != nil && a.config.HasACLs() }

// isOwnAccount reports whether a local caller could read this process's files anyway.
func (a *Server) isOwnAccount(r *http.Request) bool {
	uid, err := a.accountOf(r)
	if err != nil {
		a.config.Logger.Debug("cannot tell the account of a caller of the admin port", "error", err)
		return false
	}
	return uid == 0 || uid == os.Geteuid()
}

// isLocal reports whether a request comes from this host, and not through a proxy or from a web page.
func (a *Server) isLocal(r *http.Request) bool {
	indirect := slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "Origin"}, func(h string) bool { return r.Header.Get(h) != "" })
	otherSite := slices.Contains([]string{"cross-site", "same-site"}, r.Header.Get("Sec-Fetch-Site"))
	return fromLoopback(r) && a.isOwnName(hostOf(r.Host)) && !indirect && !otherSite
}

// isRebound reports whether a request may come from DNS rebinding: a web page has made its own host name resolve to loopback, so that
// the operator's browser calls this port. Such a request has no Origin, but its Host is a foreign name. The check matters only for a port
// that listens on loopback alone. If other hosts can reach the port, the page gets no more rights than they have.
func (a *Server) isRebound(r *http.Request) bool {
	host := hostOf(r.Host)
	bound := hostOf(a.config.Address)
	onlyLocal := strings.EqualFold(bound, "localhost") || net.ParseIP(bound).IsLoopback()
	return onlyLocal && net.ParseIP(host) == nil && !a.isOwnName(host)
}

// isOwnName reports whether a host is one that no stranger's DNS can point here.
func (a *Server) isOwnName(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	machine, _ := os.Hostname()
	return slices.ContainsFunc([]string{"", "localhost", machine, hostOf(a.config.Address)}, func(own string) bool { return strings.EqualFold(own, host) })
}

func fromLoopback(r *http.Request) bool { return net.ParseIP(hostOf(r.RemoteAddr)).IsLoopback() }

func hostOf(hostPort string) string { return (&url.URL{Host: hostPort}).Hostname() }

func (a *Server) refusal(r *http.Request, need Right) string {
	switch {
	case need == Administer && a.isLocal(r) && !a.config.Identity.Required():
		return "this route is only for root and the service's own account; use sudo, or a client certificate with the role admin"
	case need > Observe && a.hasACLs() && a.isLocal(r) && !a.config.Identity.Required():
		return "in a cluster with ACLs, this route is only for root and the service's own account; use sudo, or a client certificate with the role admin"
	case a.config.Identity == nil && fromLoopback(r) && !a.isOwnName(hostOf(r.Host)):
		return "this route is only for callers on the same host that address it as localhost or by a loopback address"
	case a.config.Identity == nil:
		return "this route is only for callers on the same host"
	case need == Observe:
		return "this route needs a client certificate with the role monitor or admin"
	}
	return "this route needs a client certificate with the role admin"
}

// nameLabels are the labels whose values ACLs protect.
var nameLabels = []string{"topic", "group", "transactional_id", "principal", "user", "client_id", "tenant", "set_on"}
