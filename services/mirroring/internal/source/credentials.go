package source

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/cluster/config"
)

// ErrReopen means that a client must be closed and opened again.
var ErrReopen = errors.New("the link's credentials have turned authentication on or off")

// credentials dials and logs in with what a link's file says at that moment.
type credentials struct {
	dir, name string
	logsIn    bool

	mu sync.Mutex
	// login was made from properties. It is kept while they stay the same, because it may hold a token.
	login      sasl.Mechanism
	properties clientconfig.Properties
}

func (c *credentials) path() string { return filepath.Join(c.dir, c.name+".properties") }

// unusable stands for an error that may quote the file.
func (c *credentials) unusable(what string) error {
	return fmt.Errorf("%s: %s; for the details, give the file to `chancery topics list --command-config`", c.path(), what)
}

func (c *credentials) read() (clientconfig.Properties, error) {
	switch {
	case c.name == "":
		return nil, nil
	case strings.ContainsAny(c.name, `/\`):
		return nil, fmt.Errorf("the credentials are called %.100q: expected a name without slashes", c.name)
	case c.dir == "":
		return nil, fmt.Errorf("the link has the credentials %s, but this instance has no mirroring.credentials.dir", c.name)
	}
	if _, err := os.Stat(c.path()); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no file %s with the link's credentials", c.path())
	}
	settings, err := config.Read(c.path(), nil)
	if err != nil {
		return nil, c.unusable("it cannot be read, or has a wrong escape or a variable that cannot be resolved")
	}
	p := clientconfig.Properties(settings.Map())
	// A file that is half written must not turn off TLS.
	if p.Get(clientconfig.ProtocolKey) == "" || p.CheckProtocol() != nil {
		return nil, fmt.Errorf("%s: expected %s with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", c.path(), clientconfig.ProtocolKey)
	}
	return p, nil
}

// load reads the file, renews the login, and returns the TLS settings or nil.
func (c *credentials) load() (*tls.Config, error) {
	p, err := c.read()
	if err != nil {
		return nil, err
	}
	if p.LogsIn() != c.logsIn {
		return nil, ErrReopen
	}
	if err := c.renewLogin(p); err != nil || !p.Encrypts() {
		return nil, err
	}
	encryption, err := p.TLS()
	if err != nil {
		return nil, c.unusable("a certificate, key or store of its ssl settings cannot be used")
	}
	return encryption, nil
}

func (c *credentials) renewLogin(p clientconfig.Properties) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.logsIn || maps.Equal(p, c.properties) {
		return nil
	}
	login, err := p.Login()
	if err != nil {
		return c.unusable("its sasl settings are incomplete or wrong")
	}
	c.login = login
	c.properties = p
	return nil
}

func (c *credentials) dial(ctx context.Context, network, address string) (net.Conn, error) {
	encryption, err := c.load()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return clientconfig.Secure(ctx, conn, address, encryption)
}

func (c *credentials) mechanism() sasl.Mechanism {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.login
}

// Name implements sasl.Mechanism.
func (c *credentials) Name() string { return c.mechanism().Name() }

// Authenticate implements sasl.Mechanism.
func (c *credentials) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	session, first, err := c.mechanism().Authenticate(ctx, host)
	if err != nil {
		return nil, nil, c.unusable("its authentication cannot begin, as without a token, AWS credentials or an AWS region")
	}
	return session, first, nil
}
