package oauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/net/http/httpproxy"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/tlsconfig"
)

const (
	fetchTimeout = 10 * time.Second
	maxJWKSBytes = 1 << 20
	maxRedirects = 5
	// minRequestedGap spaces the refreshes that tokens with unknown keys trigger, so that clients cannot flood the provider.
	minRequestedGap = 4 * time.Second
	minInterval     = 10 * time.Millisecond
)

// keySet holds the provider's last good keys.
type keySet struct {
	url                           *url.URL
	tls                           tlsconfig.Settings
	interval, backoff, maxBackoff time.Duration
	requested                     chan struct{}
	// attempted is closed after the first load, successful or not.
	attempted chan struct{}

	mu   sync.Mutex
	keys []jose.JSONWebKey
}

func newKeySet(node *configdef.Node, providerTLS tlsconfig.Settings) (*keySet, error) {
	u, err := url.Parse(node.String("sasl.oauthbearer.jwks.endpoint.url"))
	if err != nil {
		return nil, err
	}
	s := &keySet{
		url: u, tls: providerTLS, requested: make(chan struct{}, 1), attempted: make(chan struct{}),
		interval:   max(node.Duration("sasl.oauthbearer.jwks.endpoint.refresh.ms"), minInterval),
		backoff:    max(node.Duration("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"), minInterval),
		maxBackoff: max(node.Duration("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"), minInterval),
	}
	// Mistakes in local files stop the start. A provider that is down does not: other mechanisms still work.
	switch u.Scheme {
	case "file":
		s.interval = min(s.interval, tlsconfig.PollInterval)
		return s, s.load(context.Background())
	case "http", "https":
		_, err := tlsconfig.Open(providerTLS)
		return s, err
	}
	return nil, errors.New("want the https:, http: or file: URL of the provider's keys; unsigned tokens are never accepted")
}

// current waits for the first load: clients treat a refused login as fatal, so none may be refused just for being early.
func (s *keySet) current() []jose.JSONWebKey {
	<-s.attempted
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

func (s *keySet) requestRefresh() {
	select {
	case s.requested <- struct{}{}:
	default:
	}
}

func (s *keySet) run(ctx context.Context, logger *slog.Logger) {
	err := s.load(ctx)
	close(s.attempted)
	var notBefore time.Time
	for backoff := s.backoff; ctx.Err() == nil; err = s.load(ctx) {
		wait := s.interval
		if err != nil {
			wait, backoff = backoff, min(2*backoff, s.maxBackoff)
			logger.Warn("cannot load the OAuth provider's keys", "url", s.url.Redacted(), "error", err, "retry_in", wait)
		} else {
			backoff = s.backoff
		}
		due := time.After(wait)
		select {
		case <-ctx.Done():
		case <-due:
		case <-s.requested:
			select {
			case <-ctx.Done():
			case <-due:
			case <-time.After(time.Until(notBefore)):
			}
			notBefore = time.Now().Add(minRequestedGap)
		}
	}
}

func (s *keySet) load(ctx context.Context) error {
	body, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(body, maxJWKSBytes)).Decode(&set); err != nil {
		return fmt.Errorf("want a JSON key set of at most %d bytes: %w", maxJWKSBytes, err)
	}
	if set.Keys == nil {
		return errors.New(`want a JSON key set, with a "keys" list`)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		// Keys of unknown types and for other uses are skipped (RFC 7517, section 5).
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || cmp.Or(key.Use, "sig") != "sig" {
			continue
		}
		if public := key.Public(); public.Valid() {
			keys = append(keys, public)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// An empty set revokes the previous keys all the same.
	if s.keys = keys; len(keys) == 0 {
		return errors.New("the key set has no RSA, EC or Ed25519 signing key")
	}
	return nil
}

func (s *keySet) open(ctx context.Context) (io.ReadCloser, error) {
	if s.url.Scheme == "file" {
		return os.Open(cmp.Or(s.url.Path, s.url.Opaque))
	}
	store, err := tlsconfig.Open(s.tls)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: store.Roots()}
	if c := store.Certificate(); c != nil {
		config.Certificates = []tls.Certificate{*c}
	}
	client := http.Client{
		Timeout:   fetchTimeout,
		Transport: &http.Transport{TLSClientConfig: config, Proxy: proxyFor, DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects || s.url.Scheme == "https" && next.URL.Scheme != "https" {
				return errors.New("too many redirects, or a redirect from https to http")
			}
			return nil
		},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url.String(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("the provider responded %s", resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}

// proxyFor stands in for http.ProxyFromEnvironment, which controllers disable for the sake of their quorum.
func proxyFor(r *http.Request) (*url.URL, error) {
	return httpproxy.FromEnvironment().ProxyFunc()(r.URL)
}
