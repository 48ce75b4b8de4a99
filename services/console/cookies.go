package console

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"
	"time"
)

// Any gateway may get a browser's next request, so the console keeps its state in cookies: the session, a sign-in in progress, the
// notice for the next page. Each value is sealed, which means encrypted and authenticated, with a key from console.session.secret, and
// has its expiry inside.

// The kinds of cookies.
const (
	sessionCookie = "session"
	flowCookie    = "oidc"
	noticeCookie  = "notice"
	warningCookie = "warning"
	sentCookie    = "sent"
	undoCookie    = "undo"
)

// sealer encrypts and authenticates values. Each scope has its own key, so that a value is useless in any other.
type sealer struct{ secret, scope string }

type sealed struct {
	Expires time.Time
	Value   any
}

func (s sealer) cipher() (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(s.secret), nil, s.scope, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (s sealer) seal(value any, expires time.Time) (string, error) {
	aead, err := s.cipher()
	if err != nil {
		return "", err
	}
	plain, err := json.Marshal(sealed{expires, value})
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, nil)), err // This AEAD draws its own nonce.
}

func (s sealer) open(text string, now time.Time, into any) bool {
	aead, err := s.cipher()
	if err != nil {
		return false
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return false
	}
	plain, err := aead.Open(nil, nil, data, nil)
	box := sealed{Value: into}
	return err == nil && json.Unmarshal(plain, &box) == nil && now.Before(box.Expires)
}

func (r *request) cookie(kind string) (*http.Cookie, sealer) {
	scope := r.console.deps.ClusterID() + "/" + r.site.kafka.Name() + "/" + kind
	// Browsers share cookies among the ports of a host, so the name has to tell clusters apart.
	c := &http.Cookie{Name: fmt.Sprintf("chancery-%s-%08x", kind, crc32.ChecksumIEEE([]byte(scope))), Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode}
	// The cookie is secure unless the console speaks plain HTTP, on loopback or on a container's port that is published there. Safari
	// would drop a secure cookie there.
	if r.TLS != nil || r.console.publicURL != "" {
		c.Name = "__Host-" + c.Name
		c.Secure = true
	}
	return c, sealer{r.console.secret, scope}
}

// Browsers drop a cookie of more than 4 KiB, which a session with many groups has. Such a value ends in continued, and goes on in
// a cookie whose name has that added.
const maxCookieBytes, continued = 3800, "~"

func (r *request) setCookie(kind string, value any, lifetime time.Duration) error {
	c, s := r.cookie(kind)
	c.MaxAge = int(lifetime.Seconds())
	rest, err := s.seal(value, r.now.Add(lifetime))
	if err != nil {
		return err
	}
	for ; len(rest) > maxCookieBytes; c.Name += continued {
		c.Value = rest[:maxCookieBytes] + continued
		rest = rest[maxCookieBytes:]
		http.SetCookie(r.w, c)
	}
	c.Value = rest
	http.SetCookie(r.w, c)
	return nil
}

func (r *request) readCookie(kind string, into any) bool {
	c, s := r.cookie(kind)
	var text string
	for name, more := c.Name, true; more; name += continued {
		part, err := r.Cookie(name)
		if err != nil {
			return false
		}
		text, more = strings.CutSuffix(text+part.Value, continued)
	}
	return s.open(text, r.now, into)
}

func (r *request) clearCookie(kind string) {
	c, _ := r.cookie(kind)
	c.MaxAge = -1
	http.SetCookie(r.w, c)
}
