// Package connect turns contexts, flags and the properties files of Java and librdkafka clients into client options. It must
// never put a secret into an error, or send one context's credentials to another cluster unasked.
package connect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/extensions/report"
)

// Properties are a client's settings by Kafka's names.
type Properties = clientconfig.Properties

const (
	bootstrapKey = "bootstrap.servers"
	// DefaultServer is where `chancery all` listens.
	DefaultServer = "localhost:9092"
)

func bootstrap(p Properties) string { return p.Get(bootstrapKey, "metadata.broker.list") }

// Servers returns the bootstrap servers as host:port.
func (t Target) Servers() ([]string, error) {
	var servers []string
	for _, server := range strings.Fields(strings.ReplaceAll(cmp.Or(bootstrap(t.Properties), DefaultServer), ",", " ")) {
		if _, rest, ok := strings.Cut(server, "://"); ok {
			server = rest
		}
		host, port, err := net.SplitHostPort(server)
		if err != nil && strings.Trim(server, "0123456789") != "" {
			host, port, _ = net.SplitHostPort(server + ":9092")
		}
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || strings.ContainsAny(host, `"'#;/@`) {
			return nil, fmt.Errorf("bootstrap server %q: expected HOST:PORT, without quotes or a comment", server[strings.LastIndex(server, "@")+1:])
		}
		servers = append(servers, net.JoinHostPort(cmp.Or(host, "localhost"), port))
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("%s is %q: expected HOST:PORT", bootstrapKey, bootstrap(t.Properties))
	}
	slices.Sort(servers)
	return slices.Compact(servers), nil
}

func (t Target) newDialer() (*dialer, error) {
	servers, err := t.Servers()
	if err != nil {
		return nil, err
	}
	if err := t.CheckProtocol(); err != nil {
		return nil, err
	}
	if err := checkTLSKeys(t.Properties); err != nil {
		return nil, err
	}
	if err := checkScheme(t.Properties); err != nil {
		return nil, err
	}
	d := &dialer{seeds: servers, givenUp: map[string]int{}}
	if t.Encrypts() {
		d.tls, err = t.TLS()
	}
	return d, err
}

// WorkingServers returns the bootstrap servers that a client should use. franz-go keeps sending some requests to each of them in
// turn, and does not try another if it looks for a coordinator at one that is down.
func (t Target) WorkingServers(ctx context.Context) ([]string, error) {
	d, err := t.newDialer()
	if err != nil {
		return nil, err
	}
	return d.workingSeeds(ctx), nil
}

// Options returns the client options for addresses, TLS and login.
func (t Target) Options() ([]kgo.Opt, error) {
	d, err := t.newDialer()
	if err != nil {
		return nil, err
	}
	options := []kgo.Opt{kgo.SeedBrokers(d.seeds...), kgo.Dialer(d.dial), kgo.ClientID(cmp.Or(t.Get("client.id"), report.CommandsSoftware))}
	if t.LogsIn() {
		mechanism, err := t.Login()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanism))
	}
	return options, nil
}

// checkTypos refuses a key that is nearly one that selects the cluster or its protection, if that one is missing.
func checkTypos(p Properties) error {
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if near := spelling.Nearest(strings.ToLower(key), []string{bootstrapKey, clientconfig.ProtocolKey}); near != "" && near != key && p.Get(near) == "" {
			return fmt.Errorf("unknown key %+q, did you mean %s?", key, near)
		}
	}
	return nil
}
