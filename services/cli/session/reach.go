package session

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A Kafka client retries until its timeout, and then says only that the time has run out. This file watches the client's connections,
// so that a command fails at once if the cluster cannot be reached, and can say why and what to do.

// reach watches a client's connections, to stop its retries once every bootstrap server has failed and none has ever answered.
type reach struct {
	servers int
	giveUp  context.CancelFunc

	mu       sync.Mutex
	answered bool
	// The last failure by address, of bootstrap servers and of the nodes that the cluster advertises.
	seeds, nodes map[string]error
}

// afterGreeting is the failure of a connection that had come through TLS and its login, as far as the client has those.
type afterGreeting struct{ error }

func (e afterGreeting) Unwrap() error { return e.error }

// OnBrokerConnect implements kgo.HookBrokerConnect; err includes TLS and login.
func (r *reach) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	r.record(broker, err)
}

// OnBrokerE2E implements kgo.HookBrokerE2E. A listener that wants a login hangs up at the first real request.
func (r *reach) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	switch k := kmsg.Key(key); {
	case k == kmsg.ApiVersions, k == kmsg.SASLHandshake, k == kmsg.SASLAuthenticate:
	case e.Err() == nil:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.answered = true
	case broker.NodeID < 0:
		r.record(broker, afterGreeting{e.Err()})
	}
}

// record notes the outcome of a connection. The client gives bootstrap servers negative node ids. A bootstrap server that was given up
// as silent has not failed, since another connection was answered, and the client tries again.
func (r *reach) record(broker kgo.BrokerMetadata, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	address := net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port))
	failures := r.nodes
	if broker.NodeID < 0 {
		failures = r.seeds
	}
	if err == nil {
		delete(failures, address)
	} else if !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) && (broker.NodeID >= 0 || !errors.Is(err, connect.ErrSilent)) {
		failures[address] = err
	}
	if !r.answered && len(r.seeds) >= r.servers {
		r.giveUp()
	}
}

// failures returns why the cluster was never reached, or else which of its nodes were not.
func (r *reach) failures() (cluster, nodes error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	join := func(format string, failures map[string]error) (all error) {
		for _, address := range slices.Sorted(maps.Keys(failures)) {
			err := failures[address]
			if errno, ok := errors.AsType[syscall.Errno](err); ok {
				err = fmt.Errorf("%s%.0w", errno.Error(), err) // It wraps the error without repeating it.
			}
			all = errors.Join(all, fmt.Errorf(format, address, err))
		}
		return all
	}
	if !r.answered {
		return join("cannot connect to %s: %w", r.seeds), nil
	}
	return nil, join("cannot connect to %s, which the cluster advertises (advertised.listeners): %w", r.nodes)
}

func connectAdvice(err error, protocol string) string {
	switch {
	case errors.Is(err, connect.ErrHTTP):
		return "Name a Kafka listener (usually port 9092), not the console or the admin port."
	case errors.Is(err, syscall.ECONNREFUSED):
		return "Start a broker at that address, for example with 'chancery all', or name another with -b HOST:PORT or --context."
	case errors.Is(err, kerr.SaslAuthenticationFailed) && strings.Contains(err.Error(), tenant.ErrSuspended.Error()):
		return "The credentials are right. Ask the operator to resume the tenant."
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "Check the credentials, and that the user has them for this sasl.mechanism."
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return "Set sasl.mechanism to one that the listener enables."
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "Set ssl.truststore.location to the cluster's CA (PEM, JKS or PKCS12), in place of any ssl.truststore.certificates."
	case errors.As(err, new(x509.HostnameError)):
		return "Connect by a name that is in the certificate."
	case strings.Contains(err.Error(), "certificate required"):
		return "Set ssl.keystore.location to your key and certificate."
	case errors.As(err, new(afterGreeting)) && strings.HasPrefix(protocol, "SASL_") && !errors.Is(err, os.ErrDeadlineExceeded):
		return "The login has succeeded, and the broker has then hung up. The user's tenant may be at its max.connections: its super user " +
			"can still run 'chancery clients list --by connections'. A listener that is only for tenants also hangs up on other users, " +
			"and every listener on a user who was removed from a tenant's principals. The gateway's log has the reason."
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, os.ErrDeadlineExceeded):
		if errors.As(err, new(afterGreeting)) {
			return settingsAdvice(protocol)
		}
		return "If this is a load balancer, no gateway behind it may be ready: see 'chancery runbook no-gateway'.\n" + settingsAdvice(protocol)
	case errors.Is(err, kerr.IllegalSaslState), errors.As(err, new(tls.RecordHeaderError)), strings.Contains(err.Error(), "tls alert"):
		return settingsAdvice(protocol)
	}
	return ""
}

func settingsAdvice(protocol string) string {
	return fmt.Sprintf("Is this a Kafka listener with security.protocol=%s? Pass TLS and authentication settings with "+
		"--command-config FILE or -X. A listener that is only for tenants also hangs up on other users, and any "+
		"listener at a limit such as max.connections.", protocol)
}
