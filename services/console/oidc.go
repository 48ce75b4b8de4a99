package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	signOnPath       = "/login/oidc"
	callbackPath     = "/login/callback"
	flowTimeout      = 10 * time.Minute
	maxProviderBytes = 1 << 20
)

// oidcClient obtains a token by the authorization code flow with PKCE. Validating it is up to the listener, so that a person has
// the same principal in the console and in a Kafka client.
type oidcClient struct {
	issuer, id, secret, tokenField string
	scopes                         []string
	http                           *http.Client
	discovered                     atomic.Pointer[provider]
}

type provider struct {
	Issuer        string `json:"issuer"`
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
}

// flow is a login in progress. It travels in a cookie, because the callback may reach another gateway.
type flow struct{ State, Verifier, Next string }

func newOIDCClient(node *configdef.Node, sites []*site, client *http.Client) (*oidcClient, error) {
	o := &oidcClient{
		issuer: strings.TrimSuffix(configdef.ConsoleOIDCIssuerURL.Of(node), "/"),
		id:     configdef.ConsoleOIDCClientID.Of(node), secret: configdef.ConsoleOIDCClientSecret.Of(node),
		scopes: configdef.ConsoleOIDCScopes.Of(node), tokenField: configdef.ConsoleOIDCToken.Of(node),
		http: &http.Client{Timeout: client.Timeout, Transport: jsonOnly{client.Transport}, CheckRedirect: client.CheckRedirect},
	}
	switch {
	case o.issuer == "" && o.id == "":
		return nil, nil
	case !isProtected(o.issuer):
		return nil, fmt.Errorf("console.oidc.issuer.url is %q; expected the provider's https URL", o.issuer)
	case o.id == "":
		return nil, errors.New("console.oidc.client.id is not set; expected the id under which the console is registered at the provider")
	case !slices.ContainsFunc(sites, (*site).takesTokens):
		return nil, fmt.Errorf("console.oidc.issuer.url: expected OAUTHBEARER in sasl.enabled.mechanisms of listener %s", sites[0].kafka.Name())
	}
	return o, nil
}

func isProtected(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http" && listener.IsLoopback(u.Host))
}

// jsonOnly asks a provider for JSON, and has its answers read as such: package oauth2 would take text/plain for a form.
type jsonOnly struct{ http.RoundTripper }

func (t jsonOnly) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("Accept", "application/json")
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Header.Set("Content-Type", "application/json")
	}
	return resp, err
}

// discover runs at the first login, so that a provider that is down does not prevent the start.
func (o *oidcClient) discover(ctx context.Context) (*provider, error) {
	if p := o.discovered.Load(); p != nil {
		return p, nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, o.issuer+"/.well-known/openid-configuration", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := o.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxProviderBytes))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %.200s", req.URL, resp.Status, body)
	}
	p := new(provider)
	if err := json.Unmarshal(body, p); err != nil {
		return nil, err
	}
	if strings.TrimSuffix(p.Issuer, "/") != o.issuer || !isProtected(p.Authorization) || !isProtected(p.Token) {
		return nil, fmt.Errorf("the provider describes itself as %+v; expected the issuer %s and https endpoints", *p, o.issuer)
	}
	o.discovered.Store(p)
	return p, nil
}

func (o *oidcClient) configFor(ctx context.Context, callback string) (*oauth2.Config, error) {
	p, err := o.discover(ctx)
	if err != nil {
		return nil, err
	}
	// Without a style, the library would send a refused code a second time.
	endpoint := oauth2.Endpoint{AuthURL: p.Authorization, TokenURL: p.Token, AuthStyle: oauth2.AuthStyleInHeader}
	if o.secret == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{ClientID: o.id, ClientSecret: o.secret, Scopes: o.scopes, Endpoint: endpoint, RedirectURL: callback}, nil
}

func (o *oidcClient) exchange(ctx context.Context, f flow, callback, code string) (string, error) {
	config, err := o.configFor(ctx, callback)
	if err != nil {
		return "", err
	}
	tokens, err := config.Exchange(context.WithValue(ctx, oauth2.HTTPClient, o.http), code, oauth2.VerifierOption(f.Verifier))
	if err != nil {
		return "", fmt.Errorf("%s: %.300s", config.Endpoint.TokenURL, err.Error()) // It may quote the whole response.
	}
	token, _ := tokens.Extra(o.tokenField).(string)
	if token == "" {
		return "", fmt.Errorf("the provider returned no %s; check console.oidc.token and console.oidc.scopes", o.tokenField)
	}
	return token, nil
}

func (r *request) hasSingleSignOn() bool { return r.console.oidc != nil && r.site.takesTokens() }

func (r *request) callbackURL() string {
	return cmp.Or(r.console.publicURL, r.site.scheme+"://"+r.Host) + callbackPath
}

func (r *request) signOnFailure(status int, cause error) *page {
	r.console.deps.Logger.Warn("single sign-on failed", "client", r.origin.Address, "error", cause)
	return r.loginForm(refuse(status, "Single sign-on failed. The gateway's log has the cause."))
}

func beginSignOn(r *request) (*page, error) {
	if !r.hasSingleSignOn() {
		return &page{redirect: "/login"}, nil
	}
	f := flow{State: rand.Text(), Verifier: rand.Text() + rand.Text(), Next: localPath(r.FormValue("next"))}
	config, err := r.console.oidc.configFor(r.Context(), r.callbackURL())
	if err != nil {
		return r.signOnFailure(http.StatusBadGateway, err), nil
	}
	target := config.AuthCodeURL(f.State, oauth2.S256ChallengeOption(f.Verifier))
	// A redirect would violate the form-action policy when a search form runs into an expired token.
	r.w.Header().Set("Refresh", "0; url="+target)
	return &page{Template: "leaving", Title: "Signing in", Data: fields{"URL": target}}, r.setCookie(flowCookie, f, flowTimeout)
}

func finishSignOn(r *request) (*page, error) {
	var f flow
	if !r.hasSingleSignOn() || !r.readCookie(flowCookie, &f) || f.State != r.FormValue("state") {
		return r.loginForm(badInput("This sign-in has expired or was started elsewhere. Try again.")), nil
	}
	r.clearCookie(flowCookie)
	if code := r.FormValue("error"); code != "" {
		return r.loginForm(refuse(http.StatusUnauthorized, "The identity provider refused: %.200s", cmp.Or(r.FormValue("error_description"), code))), nil
	}
	token, err := r.console.oidc.exchange(r.Context(), f, r.callbackURL(), r.FormValue("code"))
	if err != nil {
		return r.signOnFailure(http.StatusBadGateway, err), nil
	}
	accepted, err := r.site.kafka.Authenticate(r.Context(), r.origin, oauth.Auth{Token: token}.AsMechanism())
	if err != nil {
		return r.signOnFailure(http.StatusUnauthorized, err), nil
	}
	return r.beginSession(session{Login: accepted, SingleSignOn: true}, f.Next)
}
