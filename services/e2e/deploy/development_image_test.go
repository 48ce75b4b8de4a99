//go:build deploy && linux

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// containerAddress is what the host name resolves to. It does not reach a socket that is bound to 127.0.0.1.
const containerAddress = "127.78.0.1"

// create returns a container with a writable copy of the image, and with what an engine adds to that.
func (i image) create(t *testing.T, variables ...string) container {
	c := i.container
	c.Root = i.newVolume(t, "/")
	c.Writable = true
	c.Env = slices.Concat(c.Env, variables)
	c.Mounts = map[string]string{"/dev/shm": i.newVolume(t, "/tmp")}
	host, err := os.Hostname()
	check(t, errors.Join(err, setHosts(c.Root, containerAddress+" kafka "+host+"\n")))
	run(t, "install", "-D", "-m", "666", "/dev/null", c.Root+"/dev/null")
	return c
}

func (i image) awaitHealthy(t *testing.T, c container) {
	t.Helper()
	wait.Until(t, "the image's health check", func() error { return c.try(i.healthCheck...) })
}

// TestTestcontainers does what each Kafka module does: it starts a shell that waits for a script, copies that in once the ports
// are known, and waits for a line of the log or for the health check.
func TestTestcontainers(t *testing.T) {
	const (
		common = "KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 " +
			"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_BROKER_ID=1 " +
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL "
		listeners = "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"
		zookeeper = "KAFKA_ZOOKEEPER_CONNECT=localhost:2181 " + listeners
		kraft     = "KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER " +
			"KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094 " + listeners + ",CONTROLLER://0.0.0.0:9094"
		secure = ",SECURE://0.0.0.0:9095 KAFKA_SSL_PROTOCOL=TLSv1.2 KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512 " +
			"KAFKA_SSL_KEYSTORE_LOCATION=/etc/kafka/secrets/server.pfx KAFKA_SSL_KEYSTORE_TYPE=PKCS12 KAFKA_SSL_KEYSTORE_PASSWORD=secret"
		id = " CLUSTER_ID=4L6g3nShT-eMCtK--X86sw"

		dir            = "/etc/confluent/docker/"
		advertise      = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://"
		byName         = advertise + "kafka:9092"
		withSecure     = byName + ",SECURE://localhost:9095"
		skipChecks     = "echo '' > " + dir + "ensure"
		startZooKeeper = "echo clientPort=2181 > zookeeper.properties\nzookeeper-server-start zookeeper.properties &"
		dropZooKeeper  = "sed -i /KAFKA_ZOOKEEPER_CONNECT/d " + dir + "configure"
		inTmp          = "/tmp/testcontainers_start.sh"

		running, started = "Transitioning from RECOVERY to RUNNING", `\[KafkaServer id=\d+\] started`
	)
	format := func(options string) string {
		return "echo 'kafka-storage format --ignore-formatted -c /etc/kafka/kafka.properties " + options + "' >> " + dir + "configure"
	}
	i := pullImage(t, "dev.oci.tar")
	ca := pki.New(t)
	for name, m := range map[string]struct {
		variables, interpreter, path, log string
		script                            []string
		// then is a command that the module runs in the started container.
		then string
	}{
		"Java":                {variables: kraft + id, path: inTmp, log: running, script: []string{byName, "/etc/kafka/docker/run"}},
		"Java for Confluent":  {variables: kraft + id, path: inTmp, log: running, script: []string{byName, dir + "run"}},
		"Java with ZooKeeper": {variables: zookeeper, path: inTmp, log: started, script: []string{byName, skipChecks, startZooKeeper, dir + "run"}},
		"Go": {
			variables: kraft + " KAFKA_REST_BOOTSTRAP_SERVERS=BROKER://0.0.0.0:9092", interpreter: "bash", path: "/usr/sbin/testcontainers_start.sh", log: running,
			script: []string{
				"source " + dir + "bash-config", byName, dropZooKeeper, format(`-t "$(kafka-storage random-uuid)"`), skipChecks, dir + "configure", dir + "launch",
			},
		},
		"Python": {
			variables: zookeeper, interpreter: "sh", path: "/tc-start.sh", log: started,
			script: []string{startZooKeeper, advertise + "$(hostname -i):9092", ". " + dir + "bash-config", dir + "configure", dir + "launch"},
		},
		"Python with KRaft": {
			variables: kraft + " CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk", interpreter: "sh", path: "/tc-start.sh", log: "Kafka Server started",
			script: []string{
				dropZooKeeper, format("-t $CLUSTER_ID"), advertise + "$(hostname -i | cut -d' ' -f1):9092", ". " + dir + "bash-config", dir + "configure", dir + "launch",
			},
		},
		"Node.js": {
			variables: zookeeper + " KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false", path: inTmp,
			script: []string{byName, skipChecks, startZooKeeper, dir + "run"}, then: "nc -vz -w 1 localhost 2181",
		},
		"Node.js with SASL": {
			variables: zookeeper + secure, path: inTmp, script: []string{withSecure, skipChecks, startZooKeeper, dir + "run"},
			then: "kafka-configs --alter --zookeeper localhost:2181 --entity-type users --entity-name app --add-config SCRAM-SHA-512=[password=secret]",
		},
		"Node.js with KRaft and SASL": {
			variables: kraft + secure + id, path: inTmp,
			script: []string{withSecure, format(`-t $CLUSTER_ID --add-scram "SCRAM-SHA-512=[name=app,password=secret]"`), dir + "run"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := i.create(t, strings.Fields(common+m.variables)...)
			options := []kgo.Opt{kgo.SeedBrokers("localhost:9093")}
			if strings.Contains(m.variables, secure) {
				c.Env = append(c.Env, "KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG=org.apache.kafka.common.security.scram.ScramLoginModule required;")
				store := run(t, "openssl", "pkcs12", "-export", "-in", ca.Issue("server").File, "-passout", "pass:secret")
				check(t, writeFile(c.Root+"/etc/kafka/secrets/server.pfx", store, 0o644))
				roots := x509.NewCertPool()
				roots.AppendCertsFromPEM([]byte(readFile(t, ca.File)))
				options = []kgo.Opt{
					kgo.SeedBrokers("localhost:9095"), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
					kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha512Mechanism()),
				}
			}
			c.Args = append(c.Args, "sh", "-c", "echo waiting; while [ ! -f "+m.path+" ]; do sleep 0.1; done; "+m.interpreter+" "+m.path)
			p := start(t, "broker", c.command())
			p.awaitLog(t, "waiting")
			check(t, writeFile(c.Root+m.path, "#!/bin/bash\n"+strings.Join(m.script, "\n"), 0o755))
			if m.log != "" {
				p.awaitLog(t, m.log)
			} else {
				i.awaitHealthy(t, c)
			}
			if m.then != "" {
				c.run(t, strings.Fields(m.then)...)
			}
			roundTrip(t, options...)
			contains(t, "the other listener's topics", c.run(t, "kafka-topics", "--list", "--bootstrap-server=kafka:9092"), roundTripTopic)
		})
	}
}

// TestDevelopmentImageInCompose runs a service in Bitnami's style, by the image's command and by a script of its own.
func TestDevelopmentImageInCompose(t *testing.T) {
	run(t, "crane", "validate", "--tarball", artifact(t, "dev.oci.tar"))
	i := pullImage(t, "dev.oci.tar")
	contains(t, "the licenses", readFile(t, i.Root+"/usr/share/doc/chancery/TOOLBOX-LICENSES"), "==== mvdan.cc/sh/v3: LICENSE")
	c := i.create(t, "ALLOW_PLAINTEXT_LISTENER=yes", "KAFKA_CONSOLE_LISTENERS=http://:9680", "KAFKA_SCHEMA_REGISTRY_LISTENERS=:8081", "KAFKA_LOG_LEVEL=info")
	healthChecks := []string{
		"chancery health",
		"nc -z localhost 9092 || exit 1",
		"echo > /dev/tcp/localhost/9092",
		"kafka-topics.sh --list --bootstrap-server localhost:9092 | grep -qx orders",
		"/opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders",
		"/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 >/dev/null 2>&1",
	}
	for _, command := range [][]string{i.defaultArgs, {"bash", "-c", "exec /entrypoint.sh /run.sh"}} {
		c.Args = command
		p := start(t, "broker", c.command())
		p.awaitReady(t)
		host := strings.TrimSpace(c.run(t, "hostname"))
		contains(t, "the log", readFile(t, p.log), "Kafka on "+host+":9092", "console has no authentication", "registry has no authentication")
		c.run(t, "kafka-topics", "--bootstrap-server", "kafka:9092", "--create", "--if-not-exists", "--topic", "orders", "--partitions", "2")
		for _, script := range healthChecks {
			c.run(t, "/bin/sh", "-c", script)
		}
		for _, rest := range []string{":9680/", ":8081/subjects"} {
			_, err := get(http.DefaultClient, "http://"+containerAddress+rest)
			check(t, err)
		}
		req, _ := http.NewRequest(http.MethodGet, "http://"+containerAddress+":9680/", nil)
		req.Host = "other.example"
		resp, err := http.DefaultClient.Do(req)
		check(t, err)
		check(t, expect(resp.StatusCode == http.StatusMisdirectedRequest, "got %s for a foreign host name, want 421", resp.Status))
		p.stop(patience) // A shell reports the signal in its status.
		contains(t, "the log", p.tail(), "msg=stopped")
	}
	for _, script := range healthChecks {
		if c.try("/bin/sh", "-c", script) == nil {
			t.Errorf("%s passes without a broker", script)
		}
	}
}
