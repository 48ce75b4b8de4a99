package app

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file reads the variables by which the Kafka container images of Apache, Bitnami and Confluent are configured, and turns them into
// settings. KAFKA_NUM_PARTITIONS, or Bitnami's KAFKA_CFG_NUM_PARTITIONS, becomes num.partitions. Some variables are the images' own, and
// are translated. environment.go decides whether the result is applied.

const jaasKey = "java.security.auth.login.config"

var (
	// unrelated are variables that Kubernetes and installers set. They are nobody's settings.
	unrelated     = regexp.MustCompile(`^\w*(_SERVICE_(HOST|PORT)|_PORT_\d+_|_PORT=tcp:)|^KAFKA_(HOME|VERSION)=`)
	ofClientsOnly = regexp.MustCompile(`^KAFKA_(SECURITY_PROTOCOL|SASL_(MECHANISMS?|USER|USERNAME|PASSWORD)|SSL_(CA|CERTIFICATE|KEY)_LOCATION)$`)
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
	// root is the container's root directory, and is empty outside a container. users are Bitnami's, in the form of
	// scram.bootstrap.users.file.
	root, users string
}

func valueIn(environ []string, name string) string {
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// read collects the settings of a mounted server.properties and of the variables, and notes whether they describe a broker. It leaves out
// a variable to which the settings s refer, as in ${env:KAFKA_PASSWORD}, because that is only a value of theirs.
func (v *variables) read(environ []string, s *config.Settings) (err error) {
	file := v.mounted("server.properties")
	v.Settings, err = config.Read(file, nil)
	if err != nil {
		return err
	}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		value = strings.TrimSpace(value)
		rest, bitnami := strings.CutPrefix(strings.TrimPrefix(name, "KAFKA_"), "CFG_")
		key := separators.Replace(strings.ToLower(rest))
		switch {
		case !strings.HasPrefix(name, "KAFKA_") && name != "CLUSTER_ID", unrelated.MatchString(variable), s.RefersTo(name):
			continue
		case value == "":
			v.Ignored[name] = "it is empty; for an empty value, use --set"
			continue
		case ofClientsOnly.MatchString(name):
			v.Ignored[name] = "it is a setting of clients"
			continue
		case strings.HasPrefix(v.Where(key), "KAFKA_CFG_"): // Bitnami's spelling of the key wins.
			v.yieldTo(key, value, name)
			continue
		}
		v.override(key, value, name)
		d := configdef.Lookup(configdef.BrokerResource, key)
		v.misspelled = v.misspelled || !configdef.KnownBrokerName(key) && securing.MatchString(key+"="+value)
		v.bitnami = v.bitnami || bitnami || key == "client.users" || key == "client.users.file"
		v.ofBroker = v.ofBroker || v.root != "" && (key == "console.listeners" || key == "schema.registry.listeners")
		v.ofBroker = v.ofBroker || bitnami || ofBrokers.MatchString(key) || d != nil && !d.Own && !ofClientsToo.MatchString(key)
	}
	v.ofBroker = v.ofBroker || v.misspelled || file != ""
	return nil
}

// override sets a key, with a warning for a variable that has given it another value.
func (v *variables) override(key, value, where string) {
	old, wasSet := v.Get(key)
	oldWhere := v.Where(key)
	v.Set(key, value, where)
	if wasSet {
		v.yieldTo(key, old, oldWhere)
	}
}

// yieldTo warns of a value that has lost against the one that a key has.
func (v *variables) yieldTo(key, value, where string) {
	if kept, _ := v.Get(key); kept != value {
		v.Ignored[where] = v.Where(key) + " overrides it"
	}
}

// rename is Rename, with a warning if none of the keys takes the value.
func (v *variables) rename(from string, to ...string) {
	value, wasSet := v.Get(from)
	where := v.Where(from)
	v.Rename(from, to...)
	if wasSet && !slices.ContainsFunc(to, func(key string) bool { return v.Where(key) == where }) {
		v.yieldTo(to[0], value, where)
	}
}

// adviceFor says what replaces a variable that the images know and Chancery does not; it is empty for others.
func adviceFor(key string) string {
	for _, row := range []struct{ keys, advice string }{
		{`^(advertised\.)?(host\.name|port)$`, "use KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://HOST:PORT instead"},
		{`^create\.topics`, "create the topics with 'chancery topics create' or 'chancery apply' after the start"},
		{`^jmx\.`, "there is no JMX; set KAFKA_ADMIN_LISTENERS=:9644, and scrape /metrics there"},
		{`log4j`, "there is no Log4j; use KAFKA_LOG_LEVEL instead"},
		{`(^|\.)opts$`, "there is no JVM, so remove it"},
		{`^enable\.kraft$`, "the broker always has its own controller, so remove it"},
		{`^(inter\.broker|controller)\.(user|password)`, "the broker does not log in to itself; list clients in KAFKA_CLIENT_USERS"},
		{`^client\.(users|passwords)$`, "KAFKA_CLIENT_USERS applies only with a SASL listener and without a JAAS file"},
	} {
		if regexp.MustCompile(row.keys).MatchString(key) {
			return row.advice
		}
	}
	return ""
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
	if err := v.readBitnamiFiles(); err != nil {
		return err
	}
	v.rename("broker.id", "node.id")
	v.rename("kraft.cluster.id", "cluster.id")
	if m := jaasOption.FindStringSubmatch(v.Map()["opts"]); m != nil {
		if len(strings.Fields(v.Map()["opts"])) > 1 {
			v.Ignored[v.Where("opts")] = "there is no JVM, so only the option that names the JAAS file is applied"
		}
		v.Set("opts", m[1], v.Where("opts"))
		v.rename("opts", jaasKey)
	}
	if v.Map()["authorizer.class.name"] == "kafka.security.authorizer.AclAuthorizer" { // The same rules, kept in ZooKeeper.
		v.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", v.Where("authorizer.class.name"))
	}
	for _, part := range []string{"ssl.keystore", "ssl.truststore", "ssl.key"} {
		dir := filepath.Join(cmp.Or(v.root, "/"), "etc/kafka/secrets")
		if name, ok := v.Get(part + ".filename"); ok {
			v.Set(part+".filename", filepath.Join(dir, name), v.Where(part+".filename"))
			v.rename(part+".filename", part+".location")
		}
		if name, ok := v.Get(part + ".credentials"); ok {
			password, err := config.ReadText(filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("%s: %w", v.Where(part+".credentials"), err)
			}
			v.Set(part+".credentials", strings.TrimRight(password, "\r\n"), v.Where(part+".credentials"))
			v.rename(part+".credentials", part+".password")
		}
	}
	if !v.bitnami {
		return nil
	}
	return v.translateBitnami()
}
