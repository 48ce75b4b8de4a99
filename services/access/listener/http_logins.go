package listener

import (
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/principal"
)

const (
	maxLogins = 10_000
	// loginLife is how long accepted credentials are remembered, and so how long a token still works after its provider has withdrawn
	// the signing key. A changed password ends a remembered login at once.
	loginLife = time.Minute
)

// ErrLoginsBusy means that a request's time ran out while it waited for its turn to log in.
var ErrLoginsBusy = errors.New("too many logins are in progress")

// ErrNoCredentials means that a request has neither a password nor a token.
var ErrNoCredentials = errors.New("the request has no credentials")

// HTTPLogins authenticates requests. It remembers the credentials that were accepted, because checking a password costs a SCRAM hash.
type HTTPLogins struct {
	slots *ratelimit.Slots

	mu       sync.Mutex
	accepted map[[sha256.Size]byte]Login
}

// NewHTTPLogins returns logins that remember nothing yet.
func NewHTTPLogins() *HTTPLogins {
	const passwordChecks, perAddress = 8, 2
	return &HTTPLogins{slots: ratelimit.NewSlots(passwordChecks, perAddress)}
}

func (l *HTTPLogins) get(key [sha256.Size]byte) Login {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted[key]
}

func (l *HTTPLogins) put(key [sha256.Size]byte, login Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.accepted) >= maxLogins || l.accepted == nil {
		l.accepted = map[[sha256.Size]byte]Login{}
	}
	l.accepted[key] = login
}

// Identify authenticates an HTTP request as the Kafka listener would authenticate a client with the same password, token or certificate.
func (l *HTTPLogins) Identify(kafka *Local, origin Origin, req *http.Request) (none Login, _ error) {
	if !kafka.HasLogin() {
		if req.TLS == nil || len(req.TLS.VerifiedChains) == 0 {
			return Login{Principal: principal.Anonymous}, nil
		}
		user, err := kafka.PrincipalOf(req.TLS.PeerCertificates[0])
		if err != nil {
			return none, ErrAuthentication
		}
		return Login{Principal: user}, nil
	}
	header := req.Header.Get("Authorization")
	now := kafka.server.deps.Now()
	key := sha256.Sum256([]byte(kafka.Name() + "\n" + origin.ServerName + "\n" + header))
	if login := l.get(key); now.Before(login.Expires) && kafka.Current(login) {
		return login, nil
	}
	var clients []sasl.Mechanism
	if user, password, ok := req.BasicAuth(); ok {
		// Only a password is costly to check. A token may have to wait for its provider's keys, and must hold no slot meanwhile.
		release, err := l.slots.Acquire(req.Context(), origin.Address.String())
		if err != nil {
			return none, ErrLoginsBusy
		}
		defer release()
		clients = PasswordClients(user, password)
	} else if scheme, token, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") {
		clients = []sasl.Mechanism{oauth.Auth{Token: strings.TrimSpace(token)}.AsMechanism()}
	} else {
		return none, ErrNoCredentials
	}
	login, err := kafka.Authenticate(req.Context(), origin, clients...)
	if err != nil {
		return none, ErrAuthentication
	}
	if end := now.Add(loginLife); login.Expires.IsZero() || login.Expires.After(end) {
		login.Expires = end
	}
	l.put(key, login)
	return login, nil
}
