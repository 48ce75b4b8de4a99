package s3wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpproxy"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/cluster/config"
)

// failuresToReconnect is how many failures in a row replace the connections. It is more than a store's passing errors, and less than the
// default attempts of one request, so that the last attempt can get a new connection.
const failuresToReconnect = 3

// reconnectBackoff keeps a store that throttles or is down from getting a storm of new connections.
var reconnectBackoff = backoff.Policy{Base: 2 * time.Second, Max: 30 * time.Second}

// pool has the connections to a store. While requests fail it begins anew, as a restart would: a load balancer or DNS may lead a new
// connection to a healthy node, and the CA's file may have been renewed.
type pool struct {
	settings Settings
	current  atomic.Pointer[http.Transport]
	// failures counts those in a row.
	failures atomic.Int32

	mu            sync.Mutex
	reconnects    int
	reconnectedAt time.Time
}

func newPool(s *Settings) (*pool, error) {
	roots, err := s.roots()
	if err != nil {
		return nil, err
	}
	p := &pool{settings: *s}
	p.current.Store(s.newTransport(roots))
	return p, nil
}

// RoundTrip implements http.RoundTripper.
func (p *pool) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.current.Load().RoundTrip(r)
	switch {
	case err == nil && !mayBeTheNodesFault(resp.StatusCode):
		p.failures.Store(0)
	case errors.Is(context.Cause(r.Context()), context.Canceled): // The caller has lost interest. A timeout has another cause.
	case p.failures.Add(1) >= failuresToReconnect:
		p.reconnect(time.Now())
	}
	return resp, err
}

// mayBeTheNodesFault reports whether another node of the store might answer better. That includes denials, which a node gives if its
// clock is wrong or it cannot look the keys up.
func mayBeTheNodesFault(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusUnauthorized || status == http.StatusForbidden
}

// reconnect leaves the connections, unless that has just been done. Those with a request in flight are closed when it ends.
func (p *pool) reconnect(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch since := now.Sub(p.reconnectedAt); {
	case since > 2*reconnectBackoff.Max:
		p.reconnects = 0
	case since < reconnectBackoff.Delay(p.reconnects):
		return
	}
	p.reconnects++
	p.reconnectedAt = now
	former := p.current.Load()
	roots, err := p.settings.roots()
	if err != nil { // The file may be half written.
		roots = former.TLSClientConfig.RootCAs
	}
	p.current.Store(p.settings.newTransport(roots))
	former.CloseIdleConnections()
}

// CloseIdleConnections is what http.Client calls.
func (p *pool) CloseIdleConnections() { p.current.Load().CloseIdleConnections() }

func (s *Settings) newTransport(roots *x509.CertPool) *http.Transport {
	const dialTimeout = 5 * time.Second
	// Not http.ProxyFromEnvironment, which a controller in this process may have disabled.
	proxyFor := httpproxy.FromEnvironment().ProxyFunc()
	return &http.Transport{
		Proxy:               func(r *http.Request) (*url.URL, error) { return proxyFor(r.URL) },
		DialContext:         (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConns:        s.MaxConnections,
		MaxIdleConnsPerHost: s.MaxConnections,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
		WriteBufferSize:     128 << 10,
		ReadBufferSize:      128 << 10,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
	}
}

// roots reads the CA's file. They are nil for the system's.
func (s *Settings) roots() (roots *x509.CertPool, _ error) {
	if s.CAFile == "" {
		return roots, nil
	}
	pem, err := config.ReadText(s.CAFile)
	if err != nil {
		return nil, fmt.Errorf("%stls.ca.file: %w", s.KeyPrefix, err)
	}
	roots = x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(pem)) {
		return nil, fmt.Errorf("%stls.ca.file: %s has no certificate in PEM", s.KeyPrefix, s.CAFile)
	}
	return roots, nil
}
