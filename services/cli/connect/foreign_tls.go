package connect

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/clientconfig"
)

// forKafka matches what other tools put before the keys of their Kafka connection. An application's file has keys for other
// connections too, such as server.ssl.enabled.
const forKafka = `^(.*kafka\.(api\.|properties\.)?|rpk\.|net\.|(producer|consumer|admin|properties)\.)?`

// These match other tools' keys, once dots separate their words.
var (
	tlsSwitchKey = regexp.MustCompile(forKafka + `(((use|enable)\.?)?(tls|ssl)(\.?enabled?)?|tls\..*)$`)
	tlsFileKey   = regexp.MustCompile(forKafka + `(tls|ssl)\.?(client\.?)?(ca|ca\.?cert|cert|key|truststore)(\.?(file|path))?$`)
	protocolKey  = regexp.MustCompile(forKafka + `(security\.?)?protocol$|\.security\.protocol$`)
)

func dotted(key string) string {
	return strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToLower(strings.TrimPrefix(key, "export ")))
}

var trailingComment = regexp.MustCompile(`\s+#.*`)

// bare returns a value without the quotes and the comment that it may have in a .env or YAML file.
func bare(value string) string {
	return strings.Trim(trailingComment.ReplaceAllString(value, ""), `"'`)
}

// withTLSSection adds the keys of the section tls in rpk's YAML. Read as properties, its heading is a key without a value, and the
// keys below it have lost their prefix.
func withTLSSection(p Properties) Properties {
	if heading, ok := p["tls"]; !ok || heading != "" {
		return p
	}
	p = maps.Clone(p)
	for _, key := range []string{"enabled", "insecure_skip_verify", "ca_file", "cert_file", "key_file", "truststore_file"} {
		if value, ok := p[key]; ok {
			p["tls."+key] = value
		}
	}
	return p
}

// checkTLSKeys refuses another tool's property for TLS unless Kafka's own properties do its work, since the command would send in
// the clear, or with other certificates.
func checkTLSKeys(p Properties) error {
	hasFiles := p.Get("ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem",
		"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem") != ""
	p = withTLSSection(p)
	for _, key := range slices.Sorted(maps.Keys(p)) {
		name := dotted(key)
		value := strings.ToLower(bare(p.Get(key)))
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

var (
	// tlsScheme matches a listener's name before an address that suggests TLS, but may also be NO_SSL://.
	tlsScheme = regexp.MustCompile(`(?i)[\w+-]*(ssl|tls|https|kafkas)[\w+-]*://`)
	// tlsProtocol matches those that name a protocol with TLS.
	tlsProtocol = regexp.MustCompile(`(?i)(?:^|[,\s])((?:(?:kafka\+)?(?:sasl[_-])?(?:ssl|m?tls)(?:\+kafka)?|https|kafkas)://)`)
)

// checkScheme refuses an address that asks for TLS, unless security.protocol decides.
func checkScheme(p Properties) error {
	match := tlsProtocol.FindStringSubmatch(bootstrap(p))
	if match == nil || p.Get(clientconfig.ProtocolKey) != "" {
		return nil
	}
	return fmt.Errorf("%s before the address does not turn TLS on: use %s=SSL or SASL_SSL, or remove it", match[1], clientconfig.ProtocolKey)
}

// IgnoredScheme returns a warning if an address that checkScheme has passed suggests TLS that the connection lacks, or nil. It is no
// error, because Java's clients drop the scheme too, and a listener may have any name.
func (t Target) IgnoredScheme() error {
	scheme := tlsScheme.FindString(bootstrap(t.Properties))
	if scheme == "" || t.Encrypts() {
		return nil
	}
	return fmt.Errorf("%s before the address does not turn TLS on, so the connection is not encrypted: use %s=SSL or SASL_SSL",
		scheme, clientconfig.ProtocolKey)
}
