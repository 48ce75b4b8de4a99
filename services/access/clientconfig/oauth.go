package clientconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chancery.example/chancery.git/services/cluster/config"
)

const (
	tokenTimeout  = 10 * time.Second
	maxTokenBytes = 1 << 20
)

// tokenSource reads a token from a file, or gets one with the client credentials grant.
type tokenSource struct {
	endpoint          *url.URL
	id, secret, scope string
	client            *http.Client

	mu    sync.Mutex
	token string
	renew time.Time
}

// oauth knows the names that Kafka, librdkafka and Strimzi give to the same settings.
func (p Properties) oauth(module Properties) (sasl.Mechanism, error) {
	own := p.Below("sasl.oauthbearer.")
	endpoint, err := url.Parse(cmp.Or(own.Get("token.endpoint.url"), module.Get("oauth.token.endpoint.uri")))
	if err != nil || endpoint.Scheme == "" {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url: expected the https:// URL of the token endpoint, or the file:// URL of a token")
	}
	trust := module
	if strimzi := module.Below("oauth."); len(strimzi) > 0 {
		trust = strimzi
	}
	c, err := trust.TLS()
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	source := &tokenSource{
		endpoint: endpoint,
		id:       cmp.Or(own.Get("client.credentials.client.id", "client.id"), module.Get("clientId", "oauth.client.id")),
		secret:   cmp.Or(own.Get("client.credentials.client.secret", "client.secret"), module.Get("clientSecret", "oauth.client.secret")),
		scope:    cmp.Or(own.Get("scope"), module.Get("scope", "oauth.scope")),
		client:   &http.Client{Timeout: tokenTimeout, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c, DisableKeepAlives: true}},
	}
	if endpoint.Scheme != "file" && (source.id == "" || source.secret == "") {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.client.credentials.client.id and .client.secret; for other grants, put a token into a file:// endpoint")
	}
	if strings.EqualFold(own.Get("header.urlencode"), "true") {
		source.id = url.QueryEscape(source.id)
		source.secret = url.QueryEscape(source.secret)
	}
	extensions := module.Below("extension_")
	for pair := range strings.SplitSeq(own.Get("extensions"), ",") {
		if key, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			extensions[key] = value
		}
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := source.get(ctx)
		if err != nil {
			// Not wrapped: a network error here must not pass for one of the broker.
			return oauth.Auth{}, fmt.Errorf("no token from %s: %s", endpoint.Redacted(), err.Error())
		}
		return oauth.Auth{Token: token, Extensions: extensions}, nil
	}), nil
}

func (s *tokenSource) get(ctx context.Context) (string, error) {
	if s.endpoint.Scheme == "file" {
		token, err := config.ReadText(cmp.Or(s.endpoint.Path, s.endpoint.Opaque))
		return strings.TrimSpace(token), err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.renew) {
		return s.token, nil
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if s.scope != "" {
		form.Set("scope", s.scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.SetBasicAuth(s.id, s.secret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	resp, err := s.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var body struct {
		AccessToken string      `json:"access_token"`
		ExpiresIn   json.Number `json:"expires_in"`
		Error       string      `json:"error"`
	}
	if json.NewDecoder(io.LimitReader(resp.Body, maxTokenBytes)).Decode(&body) != nil || body.AccessToken == "" {
		return "", fmt.Errorf("%s: %s", resp.Status, cmp.Or(body.Error, "no access_token in the response"))
	}
	seconds, _ := body.ExpiresIn.Int64() // without a lifetime, each connection gets its own token
	s.token = body.AccessToken
	s.renew = time.Now().Add(time.Duration(seconds) * time.Second / 2)
	return s.token, nil
}
