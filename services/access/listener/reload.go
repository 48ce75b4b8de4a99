package listener

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file lets a listener's certificates change without a restart: when their files change, and when dynamic broker configs name other
// stores. Stores that cannot be loaded are reported, and the previous ones stay in use.

// Reload applies changed certificate files and dynamic store settings. The server also calls it periodically.
func (s *Server) Reload() {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	for _, l := range s.listeners {
		if l.tls == nil {
			continue
		}
		logger := s.deps.Logger.With("listener", l.name)
		own := s.config.Node.WithDynamic(nil, s.dynamicConfigs(l.hasTLSConfigs)).ForListener(l.name, "")
		if wanted := tlsconfig.SettingsOf(own.Text); wanted == l.tls.store.Load().Settings() {
			l.tls.rejected.Store(nil)
		} else if store, err := l.tls.open(wanted); err == nil {
			l.tls.store.Store(store)
			l.tls.rejected.Store(nil)
			logger.Info("applied new TLS store settings", "keystore", wanted.KeystoreLocation, "truststore", wanted.TruststoreLocation)
			store.LogSkipped(logger)
		} else if l.tls.rejected.Swap(&err) == nil {
			logger.Error("cannot apply new TLS store settings; keeping the previous ones", "error", err)
		}
		l.tls.store.Load().Reload(logger)
	}
}

// dynamicConfigs returns the relevant per-broker configs. A gateway stands for every broker, so if its own id has
// none, it takes those of the first broker that does.
func (s *Server) dynamicConfigs(relevant func(map[string]string) bool) map[string]string {
	image := s.deps.Image()
	ids := []int32{s.config.NodeID}
	for _, b := range image.Brokers() {
		ids = append(ids, b.ID)
	}
	for _, id := range ids {
		if configs := image.Config(metadata.ResourceBroker, strconv.Itoa(int(id))); relevant(configs) {
			return configs
		}
	}
	return nil
}

func (l *listener) hasTLSConfigs(configs map[string]string) bool {
	prefix := configdef.ListenerKey(l.name, "", "ssl.")
	for key := range configs {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// reloadErr says why the certificates in use are not the configured ones; nil if they are.
func (t *tlsServer) reloadErr() error {
	if rejected := t.rejected.Load(); rejected != nil {
		return *rejected
	}
	return t.store.Load().Err()
}

// CheckConfigs checks per-broker configs that are about to be set, on top of those that are kept. The stores must load here, and
// as in Kafka a new certificate must keep the subject and the alternative names of the one in use.
func (s *Server) CheckConfigs(kept, set map[string]string) error {
	for _, l := range s.listeners {
		if l.tls == nil || !l.hasTLSConfigs(set) {
			continue
		}
		store, err := l.tls.open(tlsconfig.SettingsOf(s.config.Node.WithDynamic(kept, set).ForListener(l.name, "").Text))
		if err == nil {
			err = checkSuccessor(s.config.Node.ForListener(l.name, ""), l.tls.store.Load().Certificate().Leaf, store.Certificate().Leaf)
		}
		if err != nil {
			return fmt.Errorf("listener %s: %w", l.name, err)
		}
	}
	return nil
}

func checkSuccessor(node *configdef.Node, old, next *x509.Certificate) error {
	if !strings.EqualFold(old.Subject.String(), next.Subject.String()) && !configdef.SSLAllowDnChanges.Of(node) {
		return fmt.Errorf("the new certificate is for %q, expected %q or ssl.allow.dn.changes=true", next.Subject, old.Subject)
	}
	lostName := slices.ContainsFunc(old.DNSNames, func(name string) bool { return !slices.Contains(next.DNSNames, name) })
	lostIP := slices.ContainsFunc(old.IPAddresses, func(ip net.IP) bool { return !slices.ContainsFunc(next.IPAddresses, ip.Equal) })
	if (lostName || lostIP) && !configdef.SSLAllowSanChanges.Of(node) {
		return errors.New("the new certificate lacks alternative names of the one in use; expected all of them, or ssl.allow.san.changes=true")
	}
	return nil
}
