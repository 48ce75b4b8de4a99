package registry

import (
	"crypto/sha256"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chancery.example/chancery.git/services/kafka/principal"
	rules "chancery.example/chancery.git/services/kafka/schema/registry"
	"chancery.example/chancery.git/services/lib/listener"
)

const (
	maxLogins = 10_000
	// loginLife bounds how long a token outlives the withdrawal of its key. A changed password ends a login at once.
	loginLife = time.Minute
)

// logins remembers the credentials that were accepted, because checking a password costs a SCRAM hash.
type logins struct {
	mu       sync.Mutex
	accepted map[[sha256.Size]byte]listener.Login
}

func (l *logins) get(key [sha256.Size]byte) listener.Login {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted[key]
}

func (l *logins) put(key [sha256.Size]byte, login listener.Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.accepted) >= maxLogins || l.accepted == nil {
		l.accepted = map[[sha256.Size]byte]listener.Login{}
	}
	l.accepted[key] = login
}

// identify returns who the Kafka listener would take a client for that came with the request's credentials.
func (r *Registry) identify(kafka *listener.Local, origin listener.Origin, req *http.Request) (none listener.Login, _ error) {
	refusal := rules.Unauthenticated.Errorf("The credentials are not valid for listener %s.", kafka.Name())
	if !kafka.HasLogin() {
		if req.TLS == nil || len(req.TLS.VerifiedChains) == 0 {
			return listener.Login{Principal: principal.Anonymous}, nil
		}
		user, err := kafka.PrincipalOf(req.TLS.PeerCertificates[0])
		if err != nil {
			return none, refusal
		}
		return listener.Login{Principal: user}, nil
	}
	header := req.Header.Get("Authorization")
	now := r.deps.Now()
	key := sha256.Sum256([]byte(kafka.Name() + "\n" + origin.ServerName + "\n" + header))
	if login := r.logins.get(key); now.Before(login.Expires) && kafka.Current(login) {
		return login, nil
	}
	var clients []sasl.Mechanism
	if user, password, ok := req.BasicAuth(); ok {
		clients = listener.PasswordClients(user, password)
	} else if scheme, token, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") {
		clients = []sasl.Mechanism{oauth.Auth{Token: strings.TrimSpace(token)}.AsMechanism()}
	} else {
		return none, rules.Unauthenticated.Errorf("Send the user and password, or the bearer token, with which you log in to Kafka.")
	}
	release, err := r.loginSlots.Acquire(req.Context(), origin.Address.String())
	if err != nil {
		return none, errBusy
	}
	defer release()
	login, err := kafka.Authenticate(req.Context(), origin, clients...)
	if err != nil {
		return none, refusal
	}
	if end := now.Add(loginLife); login.Expires.IsZero() || login.Expires.After(end) {
		login.Expires = end
	}
	r.logins.put(key, login)
	return login, nil
}
