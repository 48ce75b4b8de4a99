package app

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
)

// TestKafkaVariables has the forms of public compose files. A want is key=value, or a text of the warnings or of the error.
func TestKafkaVariables(t *testing.T) {
	const (
		kraft = "KAFKA_NODE_ID=0 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_QUORUM_VOTERS=0@k:9093 CLUSTER_ID=new " +
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER " +
			"KAFKA_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:9093 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:19092 KAFKA_LOG_DIRS=logs "
		sasl     = "KAFKA_LISTENERS=OUT://:9094 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SASL_PLAINTEXT "
		asBefore = "listeners=PLAINTEXT://:9092 advertised.listeners=PLAINTEXT://localhost:9092 log.dirs=data/data node.id=1 "
	)
	host, _ := os.Hostname()
	old := map[string]string{"data/metadata/meta.properties": "cluster.id=old\nnode.id=1"}
	marked := map[string]string{"data/metadata/meta.properties": "cluster.id=old\nnode.id=1", "data/metadata/" + environmentMark: ""}
	for name, c := range map[string]struct {
		env, file, set, listen string
		files                  map[string]string
		want, warns, refuses   string
	}{
		"no variables": {want: asBefore},
		"Apache":       {env: kraft, want: "node.id=0 cluster.id=new log.dirs=logs metadata.log.dir=logs/metadata advertised.listeners=PLAINTEXT://k:19092"},
		"Confluent with ZooKeeper": {
			env:  "KAFKA_BROKER_ID=2 KAFKA_ZOOKEEPER_CONNECT=z:2181 KAFKA_ADVERTISED_LISTENERS=A://k:29092,B://[::1]:9092",
			want: "node.id=2 listeners=A://:29092,B://:9092", warns: "needs no ZooKeeper",
		},
		"ZooKeeper's ACLs": {
			env: "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer", want: "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		},
		"JMX":        {env: kraft + "KAFKA_JMX_PORT=9101", warns: "KAFKA_JMX_PORT"},
		"separators": {env: sasl + "KAFKA_LISTENER_NAME_A__B_SCRAM___SHA___256_SASL_JAAS_CONFIG=x", want: "listener.name.a_b.scram-sha-256.sasl.jaas.config=x"},
		"a JAAS file": {
			env: sasl + "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf", want: "java.security.auth.login.config=/jaas.conf",
		},
		"stores": {
			env:   "KAFKA_LISTENERS=SSL://:9093 KAFKA_SSL_KEYSTORE_FILENAME=k.jks KAFKA_SSL_KEY_CREDENTIALS=creds",
			files: map[string]string{"etc/kafka/secrets/creds": "secret\n"}, want: "ssl.keystore.location=etc/kafka/secrets/k.jks ssl.key.password=secret",
		},
		"providers": {
			env:   sasl + "KAFKA_CONFIG_PROVIDERS=dir KAFKA_SSL_KEY_PASSWORD=${dir:.:creds}",
			files: map[string]string{"creds": "secret"}, want: "ssl.key.password=secret",
		},
		"a mounted file": {
			env: "KAFKA_NUM_PARTITIONS=4", files: map[string]string{"mnt/shared/config/server.properties": "listeners=SSL://:1\nnum.partitions=2"},
			want: "listeners=SSL://:1 num.partitions=4", warns: "server.properties:2:KAFKA_NUM_PARTITIONS overrides",
		},
		"Bitnami": {
			env:   "KAFKA_CFG_NUM_PARTITIONS=3 KAFKA_NUM_PARTITIONS=2 KAFKA_KRAFT_CLUSTER_ID=b",
			files: map[string]string{"proc/self/mounts": "/dev/a /bitnami ext4"}, want: "num.partitions=3 cluster.id=b log.dirs=bitnami/kafka/data",
			warns: "KAFKA_NUM_PARTITIONS:KAFKA_CFG_NUM_PARTITIONS overrides",
		},
		"Bitnami's TLS": {
			env: "KAFKA_CFG_LISTENERS=SSL://:1 KAFKA_CERTIFICATE_PASSWORD=p KAFKA_TLS_TYPE=JKS", files: map[string]string{"bitnami/kafka/config/certs/kafka.keystore.jks": ""},
			want: "ssl.client.auth=required ssl.keystore.password=p ssl.keystore.location=bitnami/kafka/config/certs/kafka.keystore.jks",
		},
		"Bitnami's TLS for one listener": {
			env:  "KAFKA_CFG_LISTENERS=SASL_SSL://:1 KAFKA_TLS_SASL_SSL_CLIENT_AUTH=none KAFKA_TLS_TRUSTSTORE_FILE=f",
			want: "ssl.client.auth=required listener.name.sasl_ssl.ssl.client.auth=none ssl.truststore.location=f",
		},
		"Bitnami's controller":   {env: "KAFKA_CFG_LISTENERS=PLAINTEXT://:1,CONTROLLER://:2", want: "controller.listener.names=CONTROLLER"},
		"Bitnami's missing file": {env: sasl + "KAFKA_CLIENT_PASSWORDS_FILE=gone", refuses: "mount a file there"},
		"Bitnami's name":         {env: "ALLOW_PLAINTEXT_LISTENER=yes", want: "listeners=PLAINTEXT://:9092 advertised.listeners=PLAINTEXT://" + host + ":9092"},
		"Bitnami's name after a restart": {
			env: "KAFKA_CFG_NUM_PARTITIONS=3", want: "advertised.listeners=PLAINTEXT://" + host + ":9092",
			files: map[string]string{
				"data/metadata/meta.properties": "cluster.id=old\nnode.id=1", "data/metadata/" + environmentMark: "", "data/metadata/" + hostNameMark: "",
			},
		},
		"an older cluster's name": {env: "KAFKA_CFG_NUM_PARTITIONS=3", files: marked, want: asBefore},

		"the console alone":   {env: "KAFKA_CONSOLE_LISTENERS=http://:1", want: asBefore + "console.listeners=http://:1"},
		"the registry alone":  {env: "KAFKA_SCHEMA_REGISTRY_LISTENERS=:1", want: asBefore + "schema.registry.listeners=:1"},
		"a misspelling alone": {env: "KAFKA_NUM_PARTITONS=3", warns: "did you mean num.partitions"},
		"an old address":      {env: "KAFKA_ADVERTISED_HOST_NAME=k", warns: "use KAFKA_ADVERTISED_LISTENERS"},
		"an empty value":      {env: "KAFKA_LISTENERS=", want: asBefore, warns: "it is empty"},
		"two ids":             {env: "KAFKA_BROKER_ID=2 KAFKA_NODE_ID=3", want: "node.id=3", warns: "KAFKA_BROKER_ID:KAFKA_NODE_ID overrides"},
		"one id twice":        {env: "KAFKA_BROKER_ID=2 KAFKA_NODE_ID=2", want: "node.id=2"},
		"an unknown mode":     {env: "CHANCERY_KAFKA_ENV=off", warns: "read or ignore"},
		"all that has to go": {
			env: "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1 KAFKA_MIN_INSYNC_REPLICAS=2", refuses: "remove KAFKA_CONTROLLER_QUORUM_VOTERS, KAFKA_MIN_INSYNC_REPLICAS",
		},

		"an unknown guard":        {env: "KAFKA_CFG_LISTENERS=SSL://:1 KAFKA_TLS_OTHER_CLIENT_AUTH=none", refuses: "or remove it to start without it"},
		"users without listeners": {env: "KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=b", refuses: "and KAFKA_CFG_LISTENERS"},
		"a misspelled guard":      {env: sasl + "KAFKA_SSL_CLIENT_AUT=required", refuses: "did you mean ssl.client.auth"},
		"a bad value":             {env: "KAFKA_NUM_PARTITIONS=many", refuses: "KAFKA_NUM_PARTITIONS: "},

		"three voters":           {env: "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1,3@c:1", refuses: "Keep one such service"},
		"three brokers":          {env: "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", refuses: "Keep one such service"},
		"a controller alone":     {env: "KAFKA_PROCESS_ROLES=controller", refuses: "Keep one such service"},
		"three voters in a file": {file: "controller.quorum.voters=1@a:1,2@b:1,3@c:1", warns: "names several voters"},
		"ZooKeeper in a file":    {file: "zookeeper.connect=z:2181", refuses: "needs no ZooKeeper"},

		"Kubernetes": {env: "KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_PORT_9092_TCP_PORT=9092 KAFKA_SERVICE_HOST=h KAFKA_HOME=/k", want: asBefore},
		"a shell": {
			env:  "KAFKA_OPTS=-Xmx1g CLUSTER_ID=eks KAFKA_BOOTSTRAP_SERVERS=h:1 KAFKA_SECURITY_PROTOCOL=SASL_SSL KAFKA_SASL_PASSWORD=x",
			want: asBefore + "cluster.id=", warns: "CLUSTER_ID",
		},
		"a client":                  {env: "KAFKA_COMPRESSION_TYPE=zstd KAFKA_LOG_DIR=/var/log", want: asBefore + "compression.type=", warns: "KAFKA_COMPRESSION_TYPE"},
		"a client beside a broker":  {env: sasl + "KAFKA_SASL_USERNAME=u KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT", want: "listeners=OUT://:9094", warns: "of clients"},
		"turned off":                {env: kraft + "CHANCERY_KAFKA_ENV=ignore", want: asBefore},
		"the flag and an open port": {env: kraft, listen: "h:1", want: "listeners=PLAINTEXT://h:1 advertised.listeners=", warns: "KAFKA_LISTENERS"},
		"the flag and logins":       {env: sasl, listen: "h:1", want: "listeners=OUT://h:1", warns: "KAFKA_LISTENERS"},
		"the flag and a file":       {file: "listeners=SASL_SSL://:1", listen: "h:1", want: "listeners=SASL_SSL://h:1", warns: "file:1"},
		"the flag and two":          {file: "listeners=SSL://:1,PLAINTEXT://:2", listen: "h:1", refuses: "of which one is secured"},
		"--set and logins":          {env: sasl, set: "listeners=PLAINTEXT://:1", refuses: "KAFKA_LISTENERS is a security setting"},

		"a file's logins and an address":  {file: "listeners=SASL_PLAINTEXT://h:1", env: "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://k:2", want: "listeners=SASL_PLAINTEXT://h:1"},
		"a file's logins and an open one": {file: "listeners=SASL_SSL://:1", env: "KAFKA_LISTENERS=PLAINTEXT://:1", refuses: "would open the listener PLAINTEXT"},
		"a file's logins and a map":       {file: "listeners=SSL://:1", env: "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:PLAINTEXT", refuses: "would open the listener SSL"},
		"a file's two listeners moved":    {file: "listeners=SSL://:1,PLAINTEXT://:2", env: "KAFKA_LISTENERS=SSL://:3,PLAINTEXT://:4", want: "listeners=SSL://:3,PLAINTEXT://:4"},
		"a file's open port and logins":   {file: "listeners=PLAINTEXT://:1", env: "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://k:1", want: "listeners=SASL_SSL://:1"},
		"misspelled listeners":            {env: "KAFKA_LISTENER=SASL_PLAINTEXT://:1", refuses: "did you mean listeners"},
		"a misspelled authorizer":         {env: kraft + "KAFKA_AUTHORIZER_CLASS=kafka.security.authorizer.AclAuthorizer", refuses: "KAFKA_AUTHORIZER_CLASS is a security setting"},
		"a client's listener":             {env: "KAFKA_LISTENER_CONCURRENCY=3 KAFKA_BROKERS=SASL_SSL://h:1", want: asBefore, warns: "KAFKA_BROKERS"},

		"an old cluster":          {env: kraft, files: old, want: asBefore, warns: "a release that did not read it"},
		"an old one with logins":  {env: sasl, files: old, refuses: "set CHANCERY_KAFKA_ENV"},
		"an old one's own file":   {env: "KAFKA_LISTENERS=SSL://:1", file: "config.providers=env\nlisteners=X${env:KAFKA_LISTENERS}", files: old, want: "listeners=XSSL://:1"},
		"an old one that opts in": {env: kraft + "CHANCERY_KAFKA_ENV=read", files: old, want: "log.dirs=data/data advertised.listeners=PLAINTEXT://k:19092", warns: "KAFKA_LOG_DIRS"},
		"variables added later":   {env: kraft, files: marked, want: "node.id=1 cluster.id=old log.dirs=data/data advertised.listeners=PLAINTEXT://k:19092", warns: "keeps its"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("KAFKA_LISTENERS", "SSL://:1")
			writeFile(t, "file", c.file)
			for path, text := range c.files {
				writeFile(t, path, text)
			}
			flags := AllFlags{Dir: "data", KafkaListen: "localhost:9092", ContainerRoot: "."}
			if c.listen != "" {
				flags.KafkaListen = c.listen
				flags.KafkaListenGiven = true
			}
			s, err := config.Load("file", strings.Fields(c.set+" admin.listeners="))
			if err == nil {
				_, err = CompleteFromEnvironment(s, flags, strings.Fields(c.env))
			}
			if c.refuses != "" || err != nil {
				if c.refuses == "" || err == nil || !strings.Contains(err.Error(), c.refuses) {
					t.Fatalf("got the error %v, want %q", err, c.refuses)
				}
				return
			}
			for _, pair := range strings.Fields(c.want) {
				key, want, _ := strings.Cut(pair, "=")
				if got, _ := s.Get(key); got != want {
					t.Errorf("%s=%s, want %s", key, got, want)
				}
			}
			if got := fmt.Sprint(s.Ignored); !strings.Contains(got, c.warns) || c.warns == "" && got != "map[]" {
				t.Errorf("got the warnings %s, want %q", got, c.warns)
			}
			dir, _ := s.Get("metadata.log.dir")
			if clusterOf(dir) == "" && !exists(dir, environmentMark) {
				t.Errorf("the new cluster in %s would ignore its variables at the next start", dir)
			}
		})
	}
}

func TestBitnamiUsers(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("TMPDIR", ".")
	s, _ := config.Load("", []string{"admin.listeners="})
	users, err := CompleteFromEnvironment(s, AllFlags{Dir: "data", KafkaListen: "localhost:9092"},
		[]string{"KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_CLIENT_USERS=a,b", "KAFKA_CLIENT_PASSWORDS=1,2"})
	if err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir("."); len(left) != 1 {
		t.Errorf("got the files %v, want no passwords beside the data", left)
	}
	if got, _ := s.Get("listener.name.sasl_plaintext.plain.sasl.jaas.config"); !strings.HasSuffix(got, ` user_a="1" user_b="2";`) {
		t.Errorf("PLAIN has %q, want both users", got)
	}
	if !strings.Contains(users, "SCRAM-SHA-512=[name=b,password=2]") {
		t.Errorf("SCRAM has %q, want both users", users)
	}
}

func TestFormsOfBitnamiUsers(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "users", "a,b\n")
	writeFile(t, "passwords", "1,2\n")
	for _, c := range []struct{ users, passwords, want string }{
		{"=a;b", "=1;2", "2"},
		{"=a b", "=1 2", "2"},
		{"=a,b", "=1,2; 3", "2; 3"},
		{"_FILE=users", "_FILE=passwords", "2"},
	} {
		s, _ := config.Load("", []string{"admin.listeners="})
		users, err := CompleteFromEnvironment(s, AllFlags{Dir: "data", KafkaListen: "localhost:9092"},
			[]string{"KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_CLIENT_USERS" + c.users, "KAFKA_CLIENT_PASSWORDS" + c.passwords})
		if err != nil || !strings.Contains(users, "[name=b,password="+c.want+"]") {
			t.Errorf("%s and %s: got %q, %v; want b with the password %q", c.users, c.passwords, users, err, c.want)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
