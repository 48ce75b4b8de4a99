package registry

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// auto is the value of schema.registry.listeners that never prevents a start. It leaves port 8081 to a registry of the user's own.
const auto, autoAddress = "auto", "127.0.0.1:9681"

// site is one of schema.registry.listeners, with the Kafka listener whose logins it takes.
type site struct {
	scheme, address, advertised string
	kafka                       *listener.Local
	auto                        bool
}

func readSites(node *configdef.Node, listeners []*listener.Local, container bool) (sites []*site, _ error) {
	addresses := configdef.SchemaRegistryListeners.Of(node)
	advertised := configdef.SchemaRegistryAdvertisedListeners.Of(node)
	chosen, err := listener.Choose(listeners, configdef.SchemaRegistryListenerNames.Of(node), len(addresses))
	if err != nil {
		return nil, fmt.Errorf("schema.registry.listener.names: %w", err)
	}
	if len(advertised) > 0 && len(advertised) != len(addresses) {
		return nil, fmt.Errorf("schema.registry.advertised.listeners has %d URLs; expected one for each of the %d schema.registry.listeners",
			len(advertised), len(addresses))
	}
	for i, text := range addresses {
		at := &site{scheme: "http", address: strings.ToLower(text), kafka: chosen[i], auto: text == auto}
		if at.kafka.TLS() != nil && (!at.auto || at.kafka.NeedsCertificate()) {
			at.scheme = "https"
		}
		if scheme, address, ok := strings.Cut(at.address, "://"); ok {
			at.scheme = scheme
			at.address = address
		} else if at.auto {
			at.address = autoAddress
		}
		if len(advertised) > 0 {
			at.advertised = strings.TrimSuffix(advertised[i], "/")
		}
		if err := at.check(container); err != nil {
			return nil, fmt.Errorf("schema.registry.listeners: %s: %w", text, err)
		}
		sites = append(sites, at)
	}
	return sites, nil
}

// check refuses a site that would be easier to get into than its Kafka listener.
func (at *site) check(container bool) error {
	_, _, err := net.SplitHostPort(at.address)
	public, _ := url.Parse(at.advertised)
	plainContainer := container && at.kafka.TLS() == nil
	switch name, schemes := at.kafka.Name(), []string{"http", "https"}; {
	case err != nil, !slices.Contains(schemes, at.scheme):
		return errors.New("expected host:port, http://host:port, https://host:port or auto")
	case at.advertised != "" && (public == nil || public.Host == "" || !slices.Contains(schemes, public.Scheme)):
		return fmt.Errorf("it is advertised as %q; expected a URL such as https://schemas.example.com", at.advertised)
	case at.scheme == "https" && at.kafka.TLS() == nil:
		return fmt.Errorf("https uses the certificate of listener %s, which has none; name a TLS listener in schema.registry.listener.names", name)
	case at.scheme == "http" && at.kafka.NeedsCertificate():
		return fmt.Errorf("listener %s requires client certificates; expected https", name)
	case at.scheme == "http" && at.kafka.HasLogin() && !listener.IsLoopback(at.address) && at.advertised == "" && !plainContainer:
		return errors.New("passwords would travel unencrypted; expected https, or schema.registry.advertised.listeners if a proxy terminates TLS")
	}
	return nil
}

// warning says what a container's site risks; it is empty if there is nothing to say.
func (at *site) warning() string {
	switch {
	case listener.IsLoopback(at.address):
	case at.kafka.Open():
		return "the schema registry has no authentication; publish its port only on 127.0.0.1"
	case at.scheme == "http" && at.advertised == "":
		return "the schema registry takes passwords unencrypted; publish its port only on 127.0.0.1"
	}
	return ""
}

// Address returns the URL for a client of a Kafka listener, which reaches this gateway at a host; it is empty if there is none.
func (r *Registry) Address(kafkaListener, host string) string {
	i := slices.IndexFunc(r.sites, func(at *site) bool { return at.kafka.Name() == kafkaListener })
	if i < 0 {
		own := slices.IndexFunc(r.deps.Listeners, func(l *listener.Local) bool { return l.Name() == kafkaListener })
		i = slices.IndexFunc(r.sites, func(at *site) bool { return own >= 0 && !at.kafka.ForTenants() && !r.deps.Listeners[own].ForTenants() })
	}
	urls := r.URLs()
	if i < 0 || i >= len(urls) {
		return ""
	}
	at := r.sites[i]
	bound, port, _ := net.SplitHostPort(strings.TrimPrefix(urls[i], at.scheme+"://"))
	if at.scheme == "http" && !net.ParseIP(bound).IsUnspecified() { // With TLS, only the name is in the certificate.
		host = bound
	}
	return cmp.Or(at.advertised, at.scheme+"://"+net.JoinHostPort(host, port))
}
