package testkit

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/operations/playground"
)

// SecureEnv names the variable that makes every playground of a test run secure.
const SecureEnv = "CHANCERY_E2E_SECURE"

// Login is how the super user connects to a secure playground: SASL PLAIN or SCRAM over TLS.
type Login struct {
	User, Password, CAFile string
	TLS                    *tls.Config
}

// logins maps bootstrap addresses to their *Login, so that tests which pass only addresses around run on either kind of cluster.
var logins sync.Map

// LoginFor returns the login for a cluster; nil if it is open.
func LoginFor(bootstrap []string) *Login {
	found, _ := logins.Load(bootstrap[0])
	login, _ := found.(*Login)
	return login
}

func (p *Playground) publishLogin() {
	p.t.Helper()
	secrets, err := playground.ReadSecrets(p.dir)
	Must(p.t, err)
	login := &Login{
		User: playground.SuperUser, Password: secrets.Passwords[playground.SuperUser],
		CAFile: playground.Certificates(p.dir).CA(), TLS: &tls.Config{RootCAs: x509.NewCertPool()},
	}
	if ca, err := os.ReadFile(login.CAFile); err != nil || !login.TLS.RootCAs.AppendCertsFromPEM(ca) {
		p.t.Fatalf("no CA in %s: %v", login.CAFile, err)
	}
	addresses := slices.Clone(p.Bootstrap)
	for _, process := range p.Processes() {
		if address, ok := process.Addresses[playground.AddressKafkaZone]; ok {
			addresses = append(addresses, address)
		}
	}
	for _, address := range addresses {
		logins.Store(address, login)
		p.t.Cleanup(func() { logins.Delete(address) })
	}
}
