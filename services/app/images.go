package app

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/config"
)

const jaasKey = "java.security.auth.login.config"

var (
	// unrelated are variables of Kubernetes' services, of installations and of clients, which mean nothing to a broker.
	unrelated = regexp.MustCompile(`^\w*(_SERVICE_(HOST|PORT)|_PORT_\d+_|_PORT=tcp:|=\s*$)|^KAFKA_(PORT|HOME|VERSION|SECURITY_PROTOCOL|` +
		`SASL_(MECHANISMS?|USER|USERNAME|PASSWORD)|SSL_(CA|CERTIFICATE|KEY)_LOCATION)=`)
	// ofClientsToo are keys of a broker that clients have too. To Kafka's scripts, log.dir is where messages are logged.
	ofClientsToo = regexp.MustCompile(`^(ssl|sasl|compression|metrics?|socket|config|connections|security|request|fetch)\.|^log\.dir$`)
	ofBrokers    = regexp.MustCompile(`^(ssl\.(client|principal)|sasl\.enabled|super\.users|allow\.everyone|client\.users)`)
	securing     = regexp.MustCompile(`^(advertised\.)?listener[^=]*=.*(SSL|SASL)|^authorizer[^=]*=.*Authorizer`)
	jaasOption   = regexp.MustCompile(`-Djava\.security\.auth\.login\.config==?["']?([^\s"']+)`)
	listenerHost = regexp.MustCompile(`://[^,]*:`)
	separators   = strings.NewReplacer("___", "-", "__", "_", "_", ".")
)

// variables are the settings that the start scripts of Apache's, Bitnami's and Confluent's images would make, known or not.
type variables struct {
	*config.Settings
	// ofBroker is false if clients or Kafka's scripts could have set them all.
	ofBroker, bitnami bool
	// misspelled means that an unknown variable asks for TLS, logins or ACLs.
	misspelled bool
	// users are Bitnami's, in the form of scram.bootstrap.users.file.
	root, users string
}

// read leaves out a variable that the settings refer to, because it means what they say.
func (v *variables) read(environ []string, s *config.Settings) (err error) {
	file := v.mounted("server.properties")
	if v.Settings, err = config.Read(file, nil); err != nil {
		return err
	}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		rest, ok := strings.CutPrefix(name, "KAFKA_")
		rest, bitnami := strings.CutPrefix(rest, "CFG_")
		key := separators.Replace(strings.ToLower(rest))
		if !ok && name != "CLUSTER_ID" || unrelated.MatchString(variable) || s.RefersTo(name) || strings.HasPrefix(v.Where(key), "KAFKA_CFG_") {
			continue
		}
		v.Set(key, strings.TrimSpace(value), name)
		d := configdef.Lookup(configdef.BrokerResource, key)
		v.misspelled = v.misspelled || !configdef.KnownBrokerName(key) && securing.MatchString(key+"="+value)
		v.bitnami = v.bitnami || bitnami || key == "client.users"
		v.ofBroker = v.ofBroker || bitnami || ofBrokers.MatchString(key) || d != nil && !d.Own && !ofClientsToo.MatchString(key)
	}
	v.ofBroker = v.ofBroker || v.misspelled || file != ""
	return nil
}

// mounted returns the path of a file in a directory where one of the images looks for it; empty if there is none.
func (v *variables) mounted(name string) string {
	for _, dir := range []string{"mnt/shared/config", "bitnami/kafka/config", "opt/bitnami/kafka/config"} {
		if v.root != "" && exists(filepath.Join(v.root, dir), name) {
			return filepath.Join(v.root, dir, name)
		}
	}
	return ""
}

// volume returns the directory in which one of the images keeps its data by default, if it is on a volume.
func (v *variables) volume() string {
	mounts, _ := config.ReadFile(filepath.Join(v.root, "proc/self/mounts")) // Without the list, no volume is known.
	for _, dir := range []string{"/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"} {
		for at := dir; v.root != "" && at != "/var/lib" && at != "/tmp" && at != "/"; at = filepath.Dir(at) {
			if strings.Contains(string(mounts), " "+at+" ") {
				return filepath.Join(v.root, dir)
			}
		}
	}
	return ""
}

// translate replaces the images' own variables with Kafka's settings.
func (v *variables) translate() error {
	v.Rename("broker.id", "node.id")
	v.Rename("kraft.cluster.id", "cluster.id")
	if m := jaasOption.FindStringSubmatch(v.Map()["opts"]); m != nil {
		v.Set("opts", m[1], "KAFKA_OPTS")
		v.Rename("opts", jaasKey)
	}
	if v.Map()["authorizer.class.name"] == "kafka.security.authorizer.AclAuthorizer" { // The same rules, kept in ZooKeeper.
		v.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", v.Where("authorizer.class.name"))
	}
	for _, part := range []string{"ssl.keystore", "ssl.truststore", "ssl.key"} {
		dir := filepath.Join(cmp.Or(v.root, "/"), "etc/kafka/secrets")
		if name, ok := v.Get(part + ".filename"); ok {
			v.Set(part+".filename", filepath.Join(dir, name), v.Where(part+".filename"))
			v.Rename(part+".filename", part+".location")
		}
		if name, ok := v.Get(part + ".credentials"); ok {
			password, err := config.ReadFile(filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("%s: %w", v.Where(part+".credentials"), err)
			}
			v.Set(part+".credentials", strings.TrimRight(string(password), "\r\n"), v.Where(part+".credentials"))
			v.Rename(part+".credentials", part+".password")
		}
	}
	if !v.bitnami || !isSecured(v.Node()) {
		return nil
	}
	return v.translateBitnami()
}

// translateBitnami follows that image's defaults for security, except for its well-known passwords.
func (v *variables) translateBitnami() error {
	const byDefault = "default of Bitnami's image"
	for key, name := range map[string]string{
		"ssl.keystore.location": "certs/kafka.keystore.jks", "ssl.truststore.location": "certs/kafka.truststore.jks", jaasKey: "kafka_jaas.conf",
	} {
		if path := v.mounted(name); path != "" {
			v.SetDefault(key, path, byDefault)
		}
	}
	v.Rename("tls.type", "ssl.keystore.type", "ssl.truststore.type")
	v.Rename("tls.client.auth", "ssl.client.auth")
	v.Rename("certificate.password", "ssl.keystore.password", "ssl.key.password", "ssl.truststore.password")
	v.SetDefault("ssl.client.auth", "required", byDefault)
	v.SetDefault("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", byDefault)
	n, users, passwords := v.Node(), configdef.SplitList(v.Map()["client.users"]), configdef.SplitList(v.Map()["client.passwords"])
	if len(users) == 0 || n.IsSet(jaasKey) {
		return nil
	}
	if len(users) != len(passwords) || !n.IsSet("listeners") {
		return errors.New("KAFKA_CLIENT_USERS needs as many KAFKA_CLIENT_PASSWORDS, and KAFKA_CFG_LISTENERS such as SASL_PLAINTEXT://:9092")
	}
	plain := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for i, user := range users {
		plain += fmt.Sprintf(" user_%s=%q", user, passwords[i])
		v.users += fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=%s]\nSCRAM-SHA-512=[name=%[1]s,password=%[2]s]\n", user, passwords[i])
	}
	for _, l := range n.List("listeners") {
		v.SetDefault(configdef.ListenerKey(listenerName(l), "plain", "sasl.jaas.config"), plain+";", "KAFKA_CLIENT_USERS")
	}
	v.Rename("client.users")
	v.Rename("client.passwords")
	return nil
}
