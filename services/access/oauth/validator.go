// Package oauth validates OAuth bearer tokens (JWT) against a provider's key set (JWKS), by Kafka's sasl.oauthbearer.* settings.
//
// It owns the key set and its refresh. It must never accept an unsigned token or a symmetric algorithm, nor fetch a URL that a
// token names.
package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
)

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// Validator checks tokens. It is safe for concurrent use.
type Validator struct {
	keys                     *keySet
	audiences                []string
	issuer                   string
	subjectClaim, scopeClaim string
	groups                   groupsClaim
	skew                     time.Duration
}

// New checks the settings; providerTLS is for an https endpoint. Run must be running before tokens are validated.
func New(node *configdef.Node, providerTLS tlsconfig.Settings) (*Validator, error) {
	keys, err := newKeySet(node, providerTLS)
	if err != nil {
		return nil, fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url: %w", err)
	}
	v := &Validator{
		keys:         keys,
		audiences:    configdef.SASLOAuthBearerExpectedAudience.Of(node),
		issuer:       configdef.SASLOAuthBearerExpectedIssuer.Of(node),
		subjectClaim: configdef.SASLOAuthBearerSubClaimName.Of(node),
		scopeClaim:   configdef.SASLOAuthBearerScopeClaimName.Of(node),
		skew:         time.Duration(configdef.SASLOAuthBearerClockSkewSeconds.Of(node)) * time.Second,
	}
	v.groups, err = newGroupsClaim(node)
	if err != nil {
		return nil, err
	}
	if len(v.audiences) == 0 && !configdef.SASLOAuthBearerAllowUnverifiedAudience.Of(node) {
		return nil, errors.New("set sasl.oauthbearer.expected.audience, or sasl.oauthbearer.allow.unverified.audience=true")
	}
	if v.issuer == "" && !configdef.SASLOAuthBearerAllowUnverifiedIssuer.Of(node) {
		return nil, errors.New("set sasl.oauthbearer.expected.issuer, or sasl.oauthbearer.allow.unverified.issuer=true")
	}
	return v, nil
}

// Run keeps the key set fresh until ctx is done.
func (v *Validator) Run(ctx context.Context, logger *slog.Logger) { v.keys.run(ctx, logger) }

// Ready returns an error until the provider's keys have loaded for the first time.
func (v *Validator) Ready() error {
	if loaded, err := v.keys.status(); !loaded {
		return fmt.Errorf("no OAuth keys from %s yet: %w", v.keys.url.Redacted(), cmp.Or(err, errors.New("waiting for the first response")))
	}
	return nil
}

// Warning returns why the last refresh of the keys failed; nil if it succeeded, and until Ready.
func (v *Validator) Warning() error {
	if loaded, err := v.keys.status(); loaded && err != nil {
		return fmt.Errorf("cannot refresh the OAuth keys from %s: %w", v.keys.url.Redacted(), err)
	}
	return nil
}

// Validate returns who a token's bearer is. It may wait a few seconds for the provider's keys. If those that it needs cannot be
// loaded, the error is sasl.ErrUnavailable.
func (v *Validator) Validate(token string, now time.Time) (id sasl.Identity, err error) {
	var registered jwt.Claims
	var claims map[string]any
	if err := v.verify(token, &registered, &claims); err != nil {
		return id, err
	}
	subject, _ := claims[v.subjectClaim].(string)
	subject = strings.TrimSpace(subject)
	// Cognito's access tokens name only their client. With the prefix, no client passes for an audience of the same name.
	if client, _ := claims["client_id"].(string); client != "" && len(registered.Audience) == 0 {
		registered.Audience = jwt.Audience{"client_id:" + client}
	}
	switch {
	case registered.Expiry == nil || registered.IssuedAt == nil:
		err = errors.New("the token lacks the exp or the iat claim")
	case !registered.Expiry.Time().After(now):
		// No skew here: the session would be over before its first request, and the client would reconnect in a loop.
		err = fmt.Errorf("the token expired at %s", registered.Expiry.Time().UTC().Format(time.RFC3339))
	case registered.NotBefore.Time().After(now.Add(v.skew)):
		err = fmt.Errorf("the token is not valid before %s", registered.NotBefore.Time().UTC().Format(time.RFC3339))
	case v.issuer != "" && registered.Issuer != v.issuer:
		err = fmt.Errorf("the token's issuer is %q, expected %q", registered.Issuer, v.issuer)
	case len(v.audiences) > 0 && !slices.ContainsFunc(v.audiences, registered.Audience.Contains):
		err = fmt.Errorf("the token's audience is %q, expected one of %q", registered.Audience, v.audiences)
	case subject == "":
		err = fmt.Errorf("the token's %s claim is missing, blank or not a string", v.subjectClaim)
	case !validScope(claims[v.scopeClaim]):
		err = fmt.Errorf("the token's %s claim has blank or repeated entries", v.scopeClaim)
	default:
		id = sasl.Identity{Principal: principal.User(subject), Expires: registered.Expiry.Time()}
		id.Groups, err = v.groups.read(claims)
	}
	return id, err
}

// verify checks the signature and decodes the claims.
func (v *Validator) verify(token string, claims ...any) error {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return fmt.Errorf("not a signed JWT: %.200s", err.Error())
	}
	keys := v.keys.current()
	if err := v.Ready(); err != nil {
		v.keys.requestRefresh()
		return fmt.Errorf("%w: %w", sasl.ErrUnavailable, err)
	}
	if verifyWith(keys, parsed, claims) == nil {
		return nil
	}
	// The provider may have begun to sign with a new key. Clients take a refused login as final, so the keys are loaded again first.
	keys, err = v.keys.latest()
	if err != nil {
		return fmt.Errorf("%w: no known key verifies the token, and the keys cannot be loaded from %s: %w",
			sasl.ErrUnavailable, v.keys.url.Redacted(), err)
	}
	return verifyWith(keys, parsed, claims)
}

func verifyWith(keys []key, token *jwt.JSONWebToken, claims []any) error {
	header := token.Headers[0]
	err := errors.New("the provider's key set has no such key")
	for _, k := range candidates(keys, header.KeyID, header.Algorithm) {
		err = token.Claims(k.public, claims...)
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("cannot verify the token with %s key %.100q: %w", header.Algorithm, header.KeyID, err)
}

func validScope(claim any) bool {
	list, _ := claim.([]any)
	seen := make(map[string]bool, len(list))
	for _, entry := range list {
		scope, _ := entry.(string)
		scope = strings.TrimSpace(scope)
		if scope == "" || seen[scope] {
			return false
		}
		seen[scope] = true
	}
	return true
}
