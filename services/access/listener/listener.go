package listener

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/access/oauth"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/sasl"
)

// Stats are the counters of one listener.
type Stats struct {
	Open, Accepted, Delayed, Refused atomic.Int64
	// Authentications counts connections that completed TLS and SASL, as far as the listener has them.
	Authentications, FailedAuthentications     atomic.Int64
	Reauthentications, FailedReauthentications atomic.Int64
	ExpiredSessions                            atomic.Int64
}

// listener is the checked settings of one listener name.
type listener struct {
	name     string
	stats    Stats
	refusals ratelimit.Log

	sendBufferBytes, receiveBufferBytes int
	proxies                             Proxies
	loginTimeout, failureDelay          time.Duration
	maxLoginFrameBytes                  int

	// tls, mechanisms and oauth are nil if the listener does not use them.
	tls        *tlsServer
	mechanisms []sasl.Mechanism
	oauth      *oauth.Validator
	// scramAccounts has the user lookup of each SCRAM mechanism.
	scramAccounts  map[string]sasl.Accounts
	plainPasswords map[string]string
	groupsClaim    string
	forTenants     bool
}

func newListener(node *configdef.Node, e Endpoint, prefix metadata.HostPrefix, accounts *accounts) (l *listener, err error) {
	own := node.ForListener(e.Name, "")
	l = &listener{
		name:               e.Name,
		scramAccounts:      map[string]sasl.Accounts{},
		sendBufferBytes:    socketBufferBytes(own, configdef.SocketSendBufferBytes),
		receiveBufferBytes: socketBufferBytes(own, configdef.SocketReceiveBufferBytes),
		loginTimeout:       configdef.ConnectionAuthenticationTimeoutMs.Duration(own),
		failureDelay:       configdef.ConnectionFailedAuthenticationDelayMs.Duration(own),
		maxLoginFrameBytes: configdef.SASLServerMaxReceiveSize.Of(own),
	}
	l.proxies, err = parseNetworks(configdef.ProxyProtocolSources.Of(own))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", proxySourcesKey, err)
	}
	if e.Protocol == Plaintext {
		return l, nil
	}
	if err := refusePlugins(own, configdef.PrincipalBuilderClass, configdef.SSLEngineFactoryClass); err != nil {
		return nil, err
	}
	if e.Protocol != SASLPlaintext {
		l.tls, err = newTLSServer(own, e, prefix)
		if err != nil {
			return nil, err
		}
	}
	if e.Protocol != SSL {
		err = l.enableMechanisms(node, accounts)
	}
	return l, err
}

// socketBufferBytes ignores Kafka's default of 100 KiB: setting any size turns off the kernel's automatic tuning.
func socketBufferBytes(node *configdef.Node, key configdef.BrokerKey[int]) int {
	if !key.IsSet(node) {
		return -1
	}
	return key.Of(node)
}

// refusePlugins fails for Java classes other than Kafka's own. Ignoring one would silently change who can log in, or as whom.
func refusePlugins(node *configdef.Node, keys ...configdef.BrokerKey[string]) error {
	for _, key := range keys {
		if class := key.Of(node); class != "" && !strings.HasPrefix(class, "org.apache.kafka.common.security.") {
			return fmt.Errorf("%s: cannot load the Java class %s; remove the setting to use the built-in behavior", key, class)
		}
	}
	return nil
}
