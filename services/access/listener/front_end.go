package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// This file has what a gateway's HTTP front ends, the console and the schema registry, have in common. They have no security settings of
// their own: each of their addresses takes the TLS and the logins of one Kafka listener, which it sees as a Local.

// HasLogin reports whether the listener has SASL.
func (l *Local) HasLogin() bool { return len(l.listener.mechanisms) > 0 }

// NeedsCertificate reports whether the listener requires client certificates.
func (l *Local) NeedsCertificate() bool {
	c := l.TLS()
	return c != nil && c.ClientAuth == tls.RequireAndVerifyClientCert
}

// Open reports whether the listener admits users without any credential.
func (l *Local) Open() bool { return !l.HasLogin() && !l.NeedsCertificate() }

// FrontEnd runs the HTTP servers of one front end. Name is for the log.
type FrontEnd struct {
	Name    string
	urls    atomic.Value
	servers []*http.Server
	serving sync.WaitGroup
}

// Serve runs a server at an address, for https with the TLS of a Kafka listener. With anyPort it takes a free port on loopback if it
// cannot have that address.
func (f *FrontEnd) Serve(kafka *Local, scheme, address string, anyPort bool, server *http.Server) error {
	deps := kafka.server.deps
	socket, err := deps.Listen(address)
	if err != nil && anyPort {
		socket, err = deps.Listen("127.0.0.1:0")
	}
	if err != nil {
		return err
	}
	f.urls.Store(append(f.URLs(), scheme+"://"+socket.Addr().String()))
	// An ACL for a host must hold here too. The header is optional, because a load balancer may send it only to Kafka's ports.
	socket = optionalProxyListener{Listener: socket, proxies: kafka.listener.proxies}
	if scheme == "https" {
		current := func(*tls.ClientHelloInfo) (*tls.Config, error) { return kafka.TLS(), nil }
		socket = tls.NewListener(socket, &tls.Config{GetConfigForClient: current})
	}
	server.ErrorLog = slog.NewLogLogger(deps.Logger.Handler(), slog.LevelDebug) // Anyone can provoke handshake errors.
	f.servers = append(f.servers, server)
	f.serving.Go(func() {
		if err := server.Serve(socket); !errors.Is(err, http.ErrServerClosed) {
			deps.Logger.Error("the "+f.Name+" stopped listening", "address", address, "error", err)
		}
	})
	return nil
}

// URLs returns where the servers listen.
func (f *FrontEnd) URLs() []string {
	urls, _ := f.urls.Load().([]string)
	return urls
}

// Stop gives the requests in flight a moment, and then aborts them.
func (f *FrontEnd) Stop(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	for _, server := range f.servers {
		if server.Shutdown(ctx) != nil {
			_ = server.Close()
		}
	}
	f.serving.Wait()
}

// Choose returns the Kafka listener for each of a front end's count addresses: the one that is named, or else the most secure.
func Choose(listeners []*Local, names []string, count int) ([]*Local, error) {
	if count == 0 {
		return nil, nil
	}
	if len(names) == 0 {
		best := slices.MaxFunc(listeners, func(a, b *Local) int { return a.preference() - b.preference() })
		return slices.Repeat([]*Local{best}, count), nil
	}
	if len(names) != count {
		return nil, fmt.Errorf("it has %d names; expected one for each of the %d addresses", len(names), count)
	}
	var chosen []*Local
	for _, name := range names {
		found := slices.IndexFunc(listeners, func(l *Local) bool { return strings.EqualFold(l.Name(), name) })
		if found < 0 {
			return nil, fmt.Errorf("%q is not a client listener in listeners", name)
		}
		chosen = append(chosen, listeners[found])
	}
	return chosen, nil
}

// preference ranks the listeners for Choose; the highest wins. So a front end asks for credentials if any of the operator's listeners does.
func (l *Local) preference() int {
	switch {
	case l.ForTenants():
		return 0
	case l.HasLogin():
		return 4
	case l.NeedsCertificate():
		return 3
	case l.TLS() != nil:
		return 2
	}
	return 1
}

// PasswordClients returns the clients with which Authenticate tries a password.
func PasswordClients(user, password string) []sasl.Mechanism {
	salted := scram.Auth{User: user, Pass: password}
	return []sasl.Mechanism{plain.Auth{User: user, Pass: password}.AsMechanism(), salted.AsSha512Mechanism(), salted.AsSha256Mechanism()}
}

// HostOf returns an address without its port, if it has one.
func HostOf(hostPort string) string { return (&url.URL{Host: hostPort}).Hostname() }

// IsLoopback reports whether an address, with or without a port, is only reachable from this host.
func IsLoopback(hostPort string) bool {
	host := HostOf(hostPort)
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
