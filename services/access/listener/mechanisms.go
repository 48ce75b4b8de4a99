package listener

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/oauth"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/jaas"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
)

// This file builds a listener's SASL mechanisms from Kafka's settings. SCRAM finds its users in the metadata. PLAIN has its passwords,
// and OAUTHBEARER some of its options, in Java's JAAS syntax, either in a setting or in a file.

// supportedMechanisms is in the order in which handshake responses list them.
var supportedMechanisms = []string{"PLAIN", "SCRAM-SHA-512", "SCRAM-SHA-256", "OAUTHBEARER"}

func (l *listener) enableMechanisms(node *configdef.Node, accounts *accounts) error {
	enabled := configdef.SASLEnabledMechanisms.Of(node.ForListener(l.name, ""))
	if len(enabled) == 0 || slices.ContainsFunc(enabled, func(name string) bool { return !slices.Contains(supportedMechanisms, name) }) {
		return fmt.Errorf("sasl.enabled.mechanisms is %v; expected one or more of %v", enabled, supportedMechanisms)
	}
	for _, name := range supportedMechanisms {
		if !slices.Contains(enabled, name) {
			continue
		}
		own := node.ForListener(l.name, name)
		begin, err := l.newMechanism(own, name, accounts)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.mechanisms = append(l.mechanisms, sasl.Mechanism{Name: name, MaxSession: configdef.ConnectionsMaxReauthMs.Duration(own), Begin: begin})
	}
	return nil
}

// newMechanism checks a mechanism's settings, and returns the function that begins the exchange of one login.
func (l *listener) newMechanism(node *configdef.Node, name string, accounts *accounts) (func() sasl.Exchange, error) {
	handler := configdef.ListenerKey(l.name, name, configdef.SASLServerCallbackHandlerClass)
	if err := refusePlugins(node, handler, configdef.SASLOAuthBearerJWTValidatorClass); err != nil {
		return nil, err
	}
	if m, ok := scram.Named(name); ok {
		l.scramAccounts[name] = accounts.finder(m, configdef.SASLScramDecoySecret.Of(node))
		return beginScram(l.scramAccounts[name]), nil
	}
	options, err := l.jaasOptions(node, name)
	if err != nil {
		return nil, err
	}
	if name == "OAUTHBEARER" {
		l.groupsClaim = configdef.SASLOAuthBearerGroupsClaimName.Of(node)
		l.oauth, err = oauth.New(node, tlsconfig.SettingsOf(func(key string) string { return options[key] }))
		return func() sasl.Exchange { return sasl.OAuthBearer(l.oauth.Validate) }, err
	}
	passwords := map[string]string{}
	for key, password := range options {
		if user, ok := strings.CutPrefix(key, "user_"); ok {
			passwords[user] = password
		}
	}
	if len(passwords) == 0 {
		return nil, fmt.Errorf(`no users; set %s=org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME="PASSWORD";`+
			` or java.security.auth.login.config`, configdef.ListenerKey(l.name, name, "sasl.jaas.config"))
	}
	l.plainPasswords = passwords
	return func() sasl.Exchange { return sasl.Plain(passwords) }, nil
}

func beginScram(find sasl.Accounts) func() sasl.Exchange {
	return func() sasl.Exchange { return sasl.Scram(find, rand.Text()) }
}

// jaasOptions returns the options of a mechanism's login module. As in Kafka, sasl.jaas.config counts only with the prefix of both
// listener and mechanism; without it, the JAAS file's section for the listener applies, or else KafkaServer.
func (l *listener) jaasOptions(node *configdef.Node, mechanism string) (map[string]string, error) {
	const fileKey = "java.security.auth.login.config"
	if key := configdef.ListenerKey(l.name, mechanism, configdef.SASLJAASConfig); key.Of(node) != "" {
		entry, err := jaas.Parse(key.Of(node))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		return entry.Options, nil
	}
	path := configdef.JavaSecurityAuthLoginConfig.Of(node)
	if path == "" {
		return nil, nil
	}
	text, err := config.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", fileKey, err)
	}
	sections, err := jaas.ParseFile(text)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", fileKey, path, err)
	}
	entries, ok := sections[strings.ToLower(l.name)+".KafkaServer"]
	if !ok {
		entries = sections["KafkaServer"]
	}
	options := map[string]string{}
	for _, e := range slices.Backward(entries) { // The first module that has an option wins.
		if strings.HasSuffix(strings.ToUpper(e.Class), "."+mechanism+"LOGINMODULE") {
			maps.Copy(options, e.Options)
		}
	}
	// Java would put a system property there. Taken literally, it would be a password that everybody who sees the file knows.
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if (strings.HasPrefix(key, "user_") || strings.HasPrefix(key, "ssl.")) && jaas.HasProperty(options[key]) {
			return nil, fmt.Errorf("%s %s: the option %s has a ${...}, but there are no Java system properties here; write the value itself, "+
				"or move the login module to %s, where config providers such as ${env:NAME} work",
				fileKey, path, key, configdef.ListenerKey(l.name, mechanism, configdef.SASLJAASConfig))
		}
	}
	return options, nil
}
