package console

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	// auto is the value of console.listeners that never prevents a start: any free port on loopback, and no console at all if
	// the Kafka listener requires client certificates.
	auto        = "auto"
	autoAddress = "127.0.0.1:9680"

	minSecretLength = 32
)

// The values of console.records.
const (
	recordsAll  = "all"
	recordsNone = "none"
)

// settings are the checked console.* keys.
type settings struct {
	sites          []*site
	auto           bool
	container      bool
	readOnly       bool
	records        string
	secret         string
	clusterName    string
	sessionTimeout time.Duration
	publicURL      string
	base           basePath
	proxies        []netip.Prefix
}

// site is one of console.listeners, with the Kafka listener that its users connect through.
type site struct {
	scheme, address string
	kafka           *listener.Local
}

func (s *site) hasLogin() bool { return s.kafka.HasLogin() }

func (s *site) takesTokens() bool { return slices.Contains(s.kafka.Mechanisms(), "OAUTHBEARER") }

func readSettings(node *configdef.Node, deps Deps) (*settings, error) {
	s := &settings{
		readOnly: configdef.ConsoleReadOnly.Of(node), records: configdef.ConsoleRecords.Of(node),
		secret: configdef.ConsoleSessionSecret.Of(node), sessionTimeout: configdef.ConsoleSessionTimeoutMs.Duration(node),
		publicURL: strings.TrimSuffix(configdef.ConsoleURL.Of(node), "/"), container: deps.Container,
		clusterName: configdef.ClusterName.Of(node),
	}
	var err error
	s.base, err = parseBase(s.publicURL)
	if err != nil {
		return nil, err
	}
	for _, text := range configdef.ConsoleTrustedProxies.Of(node) {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("console.trusted.proxies: %q is not a network such as 10.0.0.0/24", text)
		}
		s.proxies = append(s.proxies, network)
	}
	urls := configdef.ConsoleListeners.Of(node)
	names := configdef.ConsoleListenerNames.Of(node)
	s.auto = slices.Equal(urls, []string{auto})
	if s.auto {
		urls = []string{"http://" + autoAddress}
	}
	chosen, err := listener.Choose(deps.Listeners, names, len(urls))
	if err != nil {
		return nil, fmt.Errorf("console.listener.names: %w", err)
	}
	for i, text := range urls {
		at := &site{kafka: chosen[i]}
		if s.auto && at.kafka.NeedsCertificate() {
			continue
		}
		at.scheme, at.address, _ = strings.Cut(strings.ToLower(text), "://")
		if err := s.check(at); err != nil {
			return nil, fmt.Errorf("console.listeners: %s: %w", text, err)
		}
		s.sites = append(s.sites, at)
	}
	if s.secret == "" && (s.auto || !slices.ContainsFunc(s.sites, (*site).hasLogin)) {
		s.secret = rand.Text() + rand.Text()
	}
	if len(s.secret) < minSecretLength {
		return nil, fmt.Errorf("console.session.secret: expected at least %d random characters, the same on all gateways; try `openssl rand -hex 32`", minSecretLength)
	}
	return s, nil
}

// check refuses a site that would be easier to get into than its Kafka listener.
func (s *settings) check(at *site) error {
	_, _, err := net.SplitHostPort(at.address)
	exposed := !listener.IsLoopback(at.address)
	// A published port does not lead to a container's loopback address.
	plainContainer := s.container && at.kafka.TLS() == nil
	switch name := at.kafka.Name(); {
	case err != nil, at.scheme != "http" && at.scheme != "https":
		return errors.New("expected http://host:port, https://host:port or auto")
	case at.kafka.Open() && (exposed && !s.container || s.publicURL != ""):
		return fmt.Errorf("listener %s has no authentication, so the console may only be on loopback, without console.url; "+
			"add a SASL listener, or use --container for a container's other addresses", name)
	case at.scheme == "https" && at.kafka.TLS() == nil:
		return fmt.Errorf("https uses the certificate of listener %s, which has none; name a TLS listener in console.listener.names", name)
	case at.scheme == "http" && at.kafka.NeedsCertificate():
		return fmt.Errorf("listener %s requires client certificates; expected https", name)
	case at.scheme == "http" && exposed && s.publicURL == "" && !plainContainer:
		return errors.New("passwords would travel unencrypted; expected https, or console.url if a proxy terminates TLS")
	}
	return nil
}

// warning says what is at risk with a site that check admits only because it is in a container. It is empty for other sites.
func (s *settings) warning(at *site) string {
	switch {
	case listener.IsLoopback(at.address):
	case at.kafka.Open():
		return "the console has no authentication; publish its port only on 127.0.0.1"
	case at.scheme == "http" && s.publicURL == "":
		return "the console takes passwords unencrypted; publish its port only on 127.0.0.1"
	}
	return ""
}
