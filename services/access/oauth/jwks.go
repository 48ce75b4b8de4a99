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
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	fetchTimeout = 10 * time.Second
	maxJWKSBytes = 1 << 20
	maxRedirects = 5
	// minRequestedGap spaces the refreshes that tokens with unknown keys trigger, so that clients cannot flood the provider.
	minRequestedGap = 4 * time.Second
	minInterval     = 10 * time.Millisecond
	// maxReloadWait bounds a login's wait for such a refresh. Clients give a login about ten seconds.
	maxReloadWait = minRequestedGap + 2*time.Second
)

// keySet holds the provider's last good keys.
type keySet struct {
	url          *url.URL
	tls          tlsconfig.Settings
	interval     time.Duration
	retry        backoff.Policy
	requestedGap time.Duration
	requested    chan struct{}
	// attempted is closed after the first load, successful or not.
	attempted chan struct{}

	mu   sync.Mutex
	keys []key
	// loaded stays true once there have been keys. err is why the last load failed.
	loaded bool
	err    error
	// next is the load that has not begun yet.
	next *reload
}

// reload is a load for which logins wait. err is set before done is closed.
type reload struct {
	done chan struct{}
	err  error
}

func newReload() *reload { return &reload{done: make(chan struct{})} }

func newKeySet(node *configdef.Node, providerTLS tlsconfig.Settings) (*keySet, error) {
	u, err := url.Parse(configdef.SASLOAuthBearerJWKSEndpointURL.Of(node))
	if err != nil {
		return nil, err
	}
	s := &keySet{
		url: u, tls: providerTLS, requested: make(chan struct{}, 1), attempted: make(chan struct{}),
		next: newReload(), requestedGap: minRequestedGap,
		interval: max(configdef.SASLOAuthBearerJWKSEndpointRefreshMs.Duration(node), minInterval),
		retry: backoff.Policy{
			Base: max(configdef.SASLOAuthBearerJWKSEndpointRetryBackoffMs.Duration(node), minInterval),
			Max:  max(configdef.SASLOAuthBearerJWKSEndpointRetryBackoffMaxMs.Duration(node), minInterval),
		},
	}
	// Mistakes in local files stop the start. A provider that is down does not: other mechanisms still work.
	switch u.Scheme {
	case "file":
		s.interval = min(s.interval, tlsconfig.PollInterval)
		s.requestedGap = minInterval
		_, err := s.load(context.Background())
		return s, err
	case "http", "https":
		_, err := tlsconfig.Open(providerTLS)
		return s, err
	}
	return nil, errors.New("expected the https:, http: or file: URL of the provider's keys; unsigned tokens are never accepted, " +
		"so without a provider remove OAUTHBEARER from the listener's sasl.enabled.mechanisms")
}

// current waits for the first load: clients treat a refused login as fatal, so none may be refused just for being early.
func (s *keySet) current() []key {
	<-s.attempted
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

func (s *keySet) requestRefresh() { lifecycle.Wake(s.requested) }

// latest returns the keys that the provider publishes now. A load that is under way may have missed the newest, so it waits for the next one,
// which all callers share.
func (s *keySet) latest() ([]key, error) {
	s.mu.Lock()
	next := s.next
	s.mu.Unlock()
	s.requestRefresh()
	select {
	case <-next.done:
		return s.current(), next.err
	case <-time.After(maxReloadWait):
		return nil, fmt.Errorf("no answer within %s", maxReloadWait)
	}
}

// status returns whether there have ever been keys, and why the last load failed.
func (s *keySet) status() (loaded bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loaded, s.err
}

// run loads the keys until ctx is done: at each interval, with a backoff after a failure, and when a login asks for it. Loads that logins
// ask for are at least requestedGap apart.
func (s *keySet) run(ctx context.Context, logger *slog.Logger) {
	logger = logger.With("url", s.url.Redacted())
	if store, err := tlsconfig.Open(s.tls); err == nil { // Each load reports an error.
		store.LogSkipped(logger)
	}
	var logged []skippedKey
	refresh := func() error {
		s.mu.Lock()
		begun := s.next
		s.next = newReload()
		s.mu.Unlock()
		skipped, err := s.load(ctx)
		for _, k := range skipped {
			if !slices.Contains(logged, k) {
				logger.Log(ctx, k.level, "ignoring a key of the OAuth provider", "kid", k.id, "reason", k.reason)
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		logged = skipped
		s.err = err
		begun.err = err
		close(begun.done)
		return err
	}
	err := refresh()
	close(s.attempted)
	var notBefore time.Time
	for failures := 0; ctx.Err() == nil; err = refresh() {
		wait := s.interval
		if err != nil {
			failures++
			wait = s.retry.Delay(failures)
			logger.Warn("cannot load the OAuth provider's keys", "error", err, "retry_in", wait)
		} else {
			failures = 0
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
			notBefore = time.Now().Add(s.requestedGap)
		}
	}
	// No load follows, so no login may wait for one.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next.err = ctx.Err()
	close(s.next.done)
}

// skippedKey is a key of the set that verifies nothing (RFC 7517, section 5).
type skippedKey struct {
	id, reason string
	level      slog.Level
}

func (s *keySet) load(ctx context.Context) (skipped []skippedKey, err error) {
	body, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(body, maxJWKSBytes)).Decode(&set); err != nil {
		return nil, fmt.Errorf("expected a JSON key set of at most %d bytes: %w", maxJWKSBytes, err)
	}
	if set.Keys == nil {
		return nil, errors.New(`expected a JSON key set, with a "keys" list`)
	}
	var keys []key
	for _, text := range set.Keys {
		switch k, err := parseKey(text); {
		case err == nil:
			keys = append(keys, k)
		case errors.Is(err, errOtherUse):
			skipped = append(skipped, skippedKey{k.ID, err.Error(), slog.LevelInfo})
		default:
			skipped = append(skipped, skippedKey{k.ID, err.Error(), slog.LevelWarn})
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// An empty set revokes the previous keys all the same.
	s.keys = keys
	if len(keys) == 0 {
		err = errors.New("the key set has no RSA, EC or Ed25519 signing key")
		if len(skipped) > 0 {
			err = fmt.Errorf("%w; key %.100q: %s", err, skipped[0].id, skipped[0].reason)
		}
		return skipped, err
	}
	s.loaded = true
	return skipped, nil
}

func (s *keySet) open(ctx context.Context) (io.ReadCloser, error) {
	if s.url.Scheme == "file" {
		return os.Open(cmp.Or(s.url.Path, s.url.Opaque))
	}
	store, err := tlsconfig.Open(s.tls)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: store.Roots(), Certificates: store.Certificates(), MinVersion: tls.VersionTLS12}
	client := http.Client{
		Timeout:   fetchTimeout,
		Transport: &http.Transport{TLSClientConfig: config, Proxy: proxyFor, DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects || (s.url.Scheme == "https" && next.URL.Scheme != "https") {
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
