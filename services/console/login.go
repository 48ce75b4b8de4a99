package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/kafka/principal"
)

// session is the content of the session cookie. It holds neither password nor token.
type session struct {
	listener.Login
	Began time.Time
	// SingleSignOn means that the OpenID provider can renew the login.
	SingleSignOn bool
}

// identify sets the request's principal, or returns the URL at which to sign in.
func (r *request) identify(rt route) (loginURL string, err error) {
	if !r.site.hasLogin() {
		r.principal = principal.Anonymous
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			r.principal, err = r.site.kafka.PrincipalOf(r.TLS.PeerCertificates[0])
		}
		return "", err
	}
	var s session
	loginURL = "/login"
	switch {
	// There is no session, or its credentials are no longer current, or the user has signed out.
	case !r.readCookie(sessionCookie, &s) || !r.site.kafka.Current(s.Login) || r.console.signOuts.revoked(s.Principal, s.Began):
	case s.Expires.IsZero() || r.now.Before(s.Expires):
		r.principal = s.Principal
		r.groups = s.Groups
		return "", nil
	// The token has expired, and the provider may renew it without asking the user.
	case s.SingleSignOn && r.Method == http.MethodGet:
		loginURL = signOnPath
	}
	next := r.URL.RequestURI()
	if rt.methods == http.MethodPost && rt.path != resetRoute { // Such a button has no page at its address.
		next = sectionPath(rt)
	}
	return loginURL + "?next=" + url.QueryEscape(next), nil
}

// maxNextBytes keeps the cookie of an OIDC flow within what browsers store.
const maxNextBytes = 1500

// localPath returns next if it is a path on this site, and otherwise the home page.
func localPath(next string) string {
	_, err := url.Parse(next)
	if err != nil || len(next) > maxNextBytes || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.Contains(next, `\`) {
		return "/"
	}
	return next
}

func (r *request) loginForm(problem error) *page {
	return &page{Template: "login", Title: "Sign in", Problem: problem, Data: fields{
		"Next":         localPath(r.FormValue("next")),
		"Passwords":    slices.ContainsFunc(r.site.kafka.Mechanisms(), func(m string) bool { return m != "OAUTHBEARER" }),
		"Tokens":       r.site.takesTokens(),
		"SingleSignOn": r.hasSingleSignOn(),
		"ForTenants":   r.site.kafka.ForTenants(),
	}}
}

func login(r *request) (*page, error) {
	if !r.site.hasLogin() {
		return &page{redirect: "/"}, nil
	}
	if !r.posted() {
		return r.loginForm(nil), nil
	}
	clients := listener.PasswordClients(r.PostFormValue("user"), r.PostFormValue("password"))
	failure := "The user name or password is incorrect."
	if token := strings.TrimSpace(r.PostFormValue("token")); token != "" {
		clients = []sasl.Mechanism{oauth.Auth{Token: token}.AsMechanism()}
		failure = "The token is invalid or has expired."
	}
	if accepted, err := r.site.kafka.Authenticate(r.Context(), r.origin, clients...); err == nil {
		return r.beginSession(session{Login: accepted}, r.FormValue("next"))
	}
	return r.loginForm(refuse(http.StatusUnauthorized, "%s", failure)), nil
}

func (r *request) beginSession(s session, next string) (*page, error) {
	s.Began = r.now
	r.console.deps.Logger.Info("console login", "principal", s.Principal, "mechanism", s.Mechanism, "client", r.origin.Address)
	return &page{redirect: localPath(next)}, r.setCookie(sessionCookie, s, r.console.sessionTimeout)
}

func logout(r *request) (*page, error) {
	var s session
	if c := r.console; r.readCookie(sessionCookie, &s) && !c.signOuts.merge(r.now, SignOut{s.Principal, s.Began, r.now.Add(c.sessionTimeout)}) {
		c.deps.Logger.Warn("too many console users have signed out; copies of this cookie stay valid", "principal", s.Principal, "limit", maxSignedOutUsers)
	}
	r.clearCookie(sessionCookie)
	return &page{redirect: "/login"}, nil
}
