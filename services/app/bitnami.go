package app

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file has what Bitnami's Kafka image does beyond turning variables into settings: its defaults, its own variables for TLS and
// users, and the files that it looks for. With it, a compose file for that image works with Chancery's. Keys here are variables' names in
// the form of settings, so client.users is KAFKA_CLIENT_USERS. Rename without a new name removes a key.

const bitnamiDefault = "default of Bitnami's image"

// advertiseHostName lets other containers connect to a service that says nothing of listeners, as Bitnami's image does.
func (v *variables) advertiseHostName(s *config.Settings) error {
	for _, key := range []string{"listeners", "advertised.listeners"} {
		if s.Where(key) != "" || v.Where(key) != "" {
			return nil
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("cannot advertise the container's name, so set KAFKA_CFG_ADVERTISED_LISTENERS: %w", err)
	}
	s.Set("advertised.listeners", "PLAINTEXT://"+host+":9092", bitnamiDefault)
	return nil
}

// readBitnamiFiles replaces NAME with the contents of NAME_FILE, for the variables with which that image does so.
func (v *variables) readBitnamiFiles() error {
	for _, key := range []string{
		"client.users", "client.passwords", "certificate.password", "tls.type", "tls.client.auth", "tls.truststore.file",
		"sasl.enabled.mechanisms", "cluster.id", "kraft.cluster.id", "opts",
	} {
		path, ok := v.Get(key + ".file")
		if !ok {
			continue
		}
		where := v.Where(key + ".file")
		text, err := config.ReadText(path)
		switch {
		case err == nil:
			v.override(key, strings.TrimRight(text, "\r\n"), where)
		case isSecured(v.Node()):
			return fmt.Errorf("%s: %w; mount a file there that this user can read, or remove the variable", where, err)
		default:
			v.Ignored[where] = err.Error()
		}
		v.Rename(key + ".file")
	}
	return nil
}

func splitBitnamiList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
}

// translateBitnami follows that image's defaults, except for its well-known passwords.
func (v *variables) translateBitnami() error {
	// Its older versions assume this name. Clients would otherwise be served on the controller's port, which is rarely secured.
	if slices.ContainsFunc(configdef.Listeners.Of(v.Node()), func(l string) bool { return listenerName(l) == "CONTROLLER" }) {
		v.SetDefault("controller.listener.names", "CONTROLLER", bitnamiDefault)
	}
	if !isSecured(v.Node()) {
		return nil
	}
	v.rename("tls.truststore.file", "ssl.truststore.location")
	for key, name := range map[string]string{
		"ssl.keystore.location": "certs/kafka.keystore.jks", "ssl.truststore.location": "certs/kafka.truststore.jks", jaasKey: "kafka_jaas.conf",
	} {
		if path := v.mounted(name); path != "" {
			v.SetDefault(key, path, bitnamiDefault)
		}
	}
	v.rename("tls.type", "ssl.keystore.type", "ssl.truststore.type")
	v.rename("tls.client.auth", "ssl.client.auth")
	v.rename("certificate.password", "ssl.keystore.password", "ssl.key.password", "ssl.truststore.password")
	v.SetDefault("ssl.client.auth", "required", bitnamiDefault)
	v.SetDefault("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", bitnamiDefault)
	for _, l := range configdef.Listeners.Of(v.Node()) {
		name := strings.ToLower(listenerName(l))
		v.rename("tls."+separators.Replace(name)+".client.auth", "listener.name."+name+".ssl.client.auth")
	}
	return v.addBitnamiUsers()
}

// addBitnamiUsers turns KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS into PLAIN users on every listener, and into SCRAM users for a new
// cluster. It does nothing if there is a JAAS file.
func (v *variables) addBitnamiUsers() error {
	n := v.Node()
	users := splitBitnamiList(v.Map()["client.users"])
	// If commas alone give each user a password, semicolons and spaces are part of the passwords.
	passwords := configdef.SplitList(v.Map()["client.passwords"])
	if len(passwords) != len(users) {
		passwords = splitBitnamiList(v.Map()["client.passwords"])
	}
	if len(users) == 0 || configdef.JavaSecurityAuthLoginConfig.IsSet(n) {
		return nil
	}
	if len(users) != len(passwords) || !configdef.Listeners.IsSet(n) {
		return errors.New("KAFKA_CLIENT_USERS needs as many KAFKA_CLIENT_PASSWORDS, and KAFKA_CFG_LISTENERS such as SASL_PLAINTEXT://:9092")
	}
	plain := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for i, user := range users {
		plain += fmt.Sprintf(" user_%s=%q", user, passwords[i])
		v.users += fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=%s]\nSCRAM-SHA-512=[name=%[1]s,password=%[2]s]\n", user, passwords[i])
	}
	for _, l := range configdef.Listeners.Of(n) {
		v.SetDefault(configdef.ListenerKey(listenerName(l), "plain", "sasl.jaas.config"), plain+";", "KAFKA_CLIENT_USERS")
	}
	v.Rename("client.users")
	v.Rename("client.passwords")
	return nil
}
