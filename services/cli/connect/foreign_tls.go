package connect

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/lib/clientconfig"
)

// forKafka matches what other tools put before the keys of their Kafka connection. An application's file has keys for other
// connections too, such as server.ssl.enabled.
const forKafka = `^(.*kafka\.(api\.|properties\.)?|rpk\.|net\.|(producer|consumer|admin|properties)\.)?`

// These match other tools' keys, once dots separate their words.
var (
	tlsSwitchKey = regexp.MustCompile(forKafka + `(((use|enable)\.?)?(tls|ssl)(\.?enabled?)?|tls\..*)$`)
	tlsFileKey   = regexp.MustCompile(forKafka + `(tls|ssl)\.?(client\.?)?(ca|ca\.?cert|cert|key|truststore)(\.?(file|path))?$`)
	protocolKey  = regexp.MustCompile(forKafka + `(security\.?)?protocol$`)
)

func dotted(key string) string {
	return strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToLower(key))
}

// checkTLSKeys refuses another tool's property for TLS unless Kafka's own properties do its work, since the command would send in
// the clear, or with other certificates.
func checkTLSKeys(p Properties) error {
	hasFiles := p.Get("ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem",
		"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem") != ""
	for _, key := range slices.Sorted(maps.Keys(p)) {
		name, value := dotted(key), strings.ToLower(p.Get(key))
		namesFile := tlsFileKey.MatchString(name)
		namesProtocol := protocolKey.MatchString(name) && strings.HasSuffix(value, "ssl") && p.Get(clientconfig.ProtocolKey) == ""
		switch {
		case slices.Contains([]string{"", "false", "no", "off", "0"}, value):
		case !p.Encrypts() && (namesFile || namesProtocol || tlsSwitchKey.MatchString(name)):
			return fmt.Errorf("%+q seems to ask for TLS, but does not turn it on: use %s=SSL or SASL_SSL, or remove the key",
				key, clientconfig.ProtocolKey)
		case namesFile && !hasFiles:
			return fmt.Errorf("%+q seems to name a file for TLS, but is not read: use ssl.ca.location, ssl.certificate.location or ssl.key.location", key)
		}
	}
	return nil
}
