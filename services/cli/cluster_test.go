package cli_test

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"software.sslmate.com/src/go-pkcs12"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, shell *testkit.Shell, line, want string) string {
	t.Helper()
	got := shell.Run(line)
	if !strings.Contains(got, want) {
		t.Errorf("%s:\n%swant %q", line, got, want)
	}
	return got
}

// The transcripts are the contract of the JSON output: fields may be added, but not renamed or removed.
func TestTranscriptsInCI(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	testkit.ReplayCommands(t, all.Bootstrap).Replay("testdata/reports.txt")
}

func TestCostsAndGuards(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	testkit.NewShell(t, all.Bootstrap).Replay("testdata/costs.txt")
}

func TestEdgeCases(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	shell := testkit.NewShell(t, all.Bootstrap)
	shell.Replay("testdata/edges.txt")
	shell.Replay("testdata/usage.txt")
	expect(t, shell, "chancery topics list --timeout 1h -b "+all.Admin, "it speaks HTTP")
}

func TestHabitsAndMistakes(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"remote.log.storage.system.enable": "true"}})
	testkit.NewShell(t, all.Bootstrap).Replay("testdata/habits.txt")
}

func TestSettingsWithoutEffect(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	shell := testkit.NewShell(t, all.Bootstrap)
	for _, c := range [][2]string{
		{"chancery configs set cluster num.io.threads=9", "warning: num.io.threads has no effect. Goroutines"},
		{"chancery configs set node 1 max.conections=9", "Did you mean max.connections?"},
		{"chancery configs set node 1 listeners=A://:1", "Set them in the properties file"},
		{"chancery configs set group g streams.num.warmup.replicas=1", "no warm-up tasks"},
		{"chancery topics create t -c local.retention.ms=1h", "It needs remote.storage.enable=true."},
		{"chancery configs set topic t min.compaction.lag.ms=5", "It needs cleanup.policy=compact."},
		{"echo 'cluster: {num.io.threads: 10}' | chancery apply -f -", "warning: -:1: num.io.threads has no effect."},
		{"chancery diagnose", "2 dynamic configs without effect"},
		{"chancery topics list -X acks=0", "no effect on chancery's commands: acks"},
		{"CHANCERY_BOOTSTRAP_SERVERS=a chancery version", "did you mean CHANCERY_BOOTSTRAP_SERVER?"},
	} {
		expect(t, shell, c[0], c[1])
	}
}

func TestPlaygroundWarnsOfSettings(t *testing.T) {
	t.Parallel()
	// A file in place of its directory ends the playground before any process starts.
	got := testkit.NewShell(t, "").Run("printf 'log.dirs=elsewhere\\nconsole.listeners=https://:1\\n' > file && " +
		"chancery playground --data file --config file --secure --tenants --set console.listener.names=TENANTS " +
		"--set num.partitions=2 --set remote.log.storage.system.enable=true --set rsm.config.bucket=b")
	if strings.Count(got, "ignoring a setting") != 2 || !strings.Contains(got, "key=log.dirs") || !strings.Contains(got, "nothing goes to the bucket") {
		t.Errorf("got %s, want warnings about log.dirs and the bucket, and no others", got)
	}
}

func TestConfigsCheck(t *testing.T) {
	t.Parallel()
	shell := testkit.NewShell(t, "")
	for _, c := range []struct {
		lines, want string
		refused     bool
	}{
		{"log.retention.ms=7d", "applied", false},
		{"super.users=User:a", "unless the cluster has kept one", false},
		{"num.io.threads=8", "no effect", false},
		{"num.partitions=2 num.partitions=3", "line 2 sets num.partitions again", false},
		{"rsm.config.bukket=b", "did you mean rsm.config.bucket?", false},
		{"rsm.config.bukket=b remote.log.storage.system.enable=true", "did you mean rsm.config.bucket?", true},
		{"num.partitons=2", "did you mean num.partitions?", true},
		{"admin.listeners=9644", "expected host:port", true},
		{"admin.listeners=a:1,b:1", "Only its first address", false},
		{"listeners=SSL://:9093", "TLS needs a key", true},
	} {
		got := expect(t, shell, `printf '%s\n' `+c.lines+" > file && chancery configs check file", c.want)
		if strings.Contains(got, "[exit status 1]") != c.refused {
			t.Errorf("%s: got %s, want a refusal: %v", c.lines, got, c.refused)
		}
	}
	expect(t, shell, "echo console.listeners=http://:9680 > file && chancery configs check file --container && echo passed", "passed")
	if got := shell.Run("echo MIIEvQ > file && chancery configs check file"); strings.Contains(got, "MIIEvQ") {
		t.Errorf("got %s, want no line of a private key", got)
	}
	expect(t, shell, "test -e data || echo nothing was created", "nothing was created")
}

func TestDiagnoseFindsAStoreBeforeItIsUsed(t *testing.T) {
	t.Parallel()
	denying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Cleanup(denying.Close)
	for store, want := range map[string]string{"s3": "store-unreachable", "dir": "bucket-ignored"} {
		all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
			"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": store, "rsm.config.bucket": "segments",
			"rsm.config.endpoint": denying.URL, "rsm.config.region": "us-east-1", "rsm.config.access.key": "a", "rsm.config.secret.key": "s",
		}})
		shell := testkit.NewShell(t, all.Bootstrap)
		wait.Until(t, "the finding "+want, func() error {
			if got := shell.Run("chancery diagnose -o json"); !strings.Contains(got, want) {
				return errors.New(got)
			}
			return nil
		})
	}
}

func TestConfigsOfSeveralTopics(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	expect(t, testkit.NewShell(t, all.Bootstrap), "chancery topics create a c && chancery topics create b -c retention.ms=7", "created")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap))
	check(t, err)
	defer client.Close()
	got, err := kafkaadmin.New(client).ConfigsOf(t.Context(), kafkaadmin.TopicResource, []string{"a", "b", "c", "unknown"})
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("got %v, want an error for the unknown topic", err)
	}
	for topic, want := range map[string]string{"a": "604800000", "b": "7", "c": "604800000"} {
		if !slices.ContainsFunc(got[topic], func(c kafkaadmin.Config) bool { return c.Name == "retention.ms" && *c.Value == want }) {
			t.Errorf("%s: got %v, want retention.ms=%s", topic, got[topic], want)
		}
	}
}

func TestUserWithFewRights(t *testing.T) {
	t.Parallel()
	l := testkit.NewLogins(t)
	maps.Copy(l.Properties, testkit.CommandProperties())
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	shell := testkit.NewShell(t, l.Open)
	login := fmt.Sprintf(" -b %s -X security.protocol=SSL -X ssl.ca.location=%s -X ssl.keystore.location=%s", l.MutualTLS, l.CA.File, l.Client.File)
	expect(t, shell, "chancery topics create t && chancery acls add --topic t --operation read,write --principal "+testkit.User, "WRITE")
	expect(t, shell, "chancery produce t --create hello"+login, "t:0")

	expect(t, shell, "chancery topics trim t --before end --dry-run"+login, "this user lacks Delete")
	expect(t, shell, "chancery produce t hello --dry-run"+login, "This is a dry run")
	expect(t, shell, "chancery topics delete 't*'"+login, `"t" loses 1 record (an unknown size on disk); its groups are unknown`)

	producer, err := kgo.NewClient(kgo.SeedBrokers(l.Open), kgo.TransactionalID("hidden"), kgo.TransactionTimeout(10*time.Minute))
	check(t, err)
	defer producer.Close()
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	for _, command := range []string{"transactions find-hanging --older-than 0s", "transactions abort -t t -p 0 --start-offset 1"} {
		expect(t, shell, "chancery "+command+login, "needs Describe on all transactional ids")
	}
	expect(t, shell, "chancery transactions terminate hidden && chancery consume t --from -1", "only transaction markers")
}

// interrupter cancels a context when the request after the first metadata is sent.
type interrupter context.CancelFunc

func (cancel interrupter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.DescribeCluster {
		cancel()
	}
}

func TestOutages(t *testing.T) {
	t.Parallel()
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: map[string]string{"offsets.topic.num.partitions": "2"}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Bootstrap...), kgo.WithHooks(interrupter(cancel)))
	check(t, err)
	defer client.Close()
	if d, err := diagnose.Run(ctx, client, diagnose.Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted diagnosis returned %+v, %v; want no verdict", d, err)
	}
	shell := testkit.NewShell(t, p.Bootstrap[0])
	shell.Env = append(shell.Env, "PLAYGROUND="+p.Dir())
	shell.Replay("testdata/outages.txt")
}

func TestMoves(t *testing.T) {
	t.Parallel()
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 3, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: testkit.IgnoringDiskUsage(map[string]string{
		"min.insync.replicas": "1", "balancer.interval.ms": "200",
	})})
	shell := testkit.NewShell(t, p.Bootstrap[0])
	shell.Env = append(shell.Env, "PLAYGROUND="+p.Dir())
	// A plan that the client makes knows only the cluster's dynamic configs.
	expect(t, shell, "chancery configs set cluster balancer.disk.high.percent=100 balancer.disk.low.percent=100", "set")
	shell.Replay("testdata/moves.txt")
}

func TestACopyKeepsItsReplicas(t *testing.T) {
	t.Parallel()
	defaults := map[string]string{"default.replication.factor": "1", "min.insync.replicas": "1"}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 3, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: defaults})
	shell := testkit.NewShell(t, p.Bootstrap[0])
	expect(t, shell, "chancery topics create a -r 3 -c min.insync.replicas=2", "created")
	expect(t, shell, "chancery topics copy a b --create --execute", "Nothing to copy")
	expect(t, shell, "chancery topics list b -o json", `"replication_factor": 3`)
	expect(t, shell, "chancery configs get topic b min.insync.replicas -o json", `"value": "2"`)
	small := testkit.StartAll(t, testkit.AllOptions{}).Bootstrap
	expect(t, shell, "chancery topics copy a --create --to-bootstrap-server "+small, "gets 1 replica instead of the source's 3")
	expect(t, shell, "chancery links create l --topics a --source "+p.Bootstrap[0]+" -b "+small, "and the mirror 1;")
	expect(t, shell, "until chancery links describe l -b "+small+" | grep 'a replicas'; do :; done", "the source has 3 and the mirror 1")
}

func TestScanResumesWithoutGapsOrRepeats(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	shell := testkit.NewShell(t, all.Bootstrap)
	expect(t, shell, "chancery topics create t -p 3 && seq 500 | sed 's/.*/&:&/' | chancery produce t --key-separator : -z lz4", "t:2")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap))
	check(t, err)
	defer client.Close()
	for _, q := range []browse.Query{{Topic: "t", MaxRecords: 37}, {Topic: "t", MaxBytes: 200}} {
		seen := map[string]bool{}
		pages := 0
		for ; pages == 0 || len(q.Resume) > 0; pages++ {
			p, err := browse.Scan(t.Context(), client, q, func(r *browse.Record) error {
				if seen[string(r.Value)] {
					return fmt.Errorf("%s came twice", r.Value)
				}
				seen[string(r.Value)] = true
				return nil
			})
			check(t, err)
			q.Resume, err = browse.ParseCursor(p.Rest.String())
			check(t, err)
		}
		if len(seen) != 500 || pages != 14 {
			t.Errorf("%+v: %d records in %d pages, want 500 in 14", q, len(seen), pages)
		}
	}

	expect(t, shell, "chancery topics trim t:0 --before 10 --execute", "t:0")
	p, err := browse.Scan(t.Context(), client, browse.Query{Topic: "t", Resume: browse.Cursor{{Next: 4, End: 15}}}, func(*browse.Record) error { return nil })
	if err != nil || p.Deleted != 6 || p.Scanned != 5 {
		t.Errorf("after a trim: %+v, %v; want 6 deleted and 5 scanned", p, err)
	}
	// One fetch expands to more than a scan decompresses at once.
	expect(t, shell, `yes "$(printf %0999d 0)" | head -n 20000 | chancery produce zeros --create -z zstd >/dev/null && chancery consume zeros -o raw | wc -c`, "20000000\n")
}

func TestProperties(t *testing.T) {
	t.Parallel()
	l := testkit.NewLogins(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	shell := testkit.NewShell(t, l.SASL)
	write := func(name, text string) { pki.Write(t, filepath.Join(shell.Dir, name), []byte(text)) }
	token := l.CA.Token(testkit.User, nil)
	write("token", token+"\n")
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != testkit.Password || r.FormValue("grant_type") != "client_credentials" {
			http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"access_token":%q,"expires_in":"3600"}`, token)
	}))
	defer provider.Close()
	p12, err := pkcs12.Modern.Encode(l.Client.TLS.PrivateKey, l.Client.TLS.Leaf, nil, testkit.Password)
	check(t, err)
	write("key.p12", string(p12))
	store := keystore.New()
	jks := new(strings.Builder)
	check(t, store.SetTrustedCertificateEntry("server", keystore.TrustedCertificateEntry{Certificate: keystore.Certificate{Type: "X509", Content: l.Server.TLS.Certificate[0]}}))
	check(t, store.Store(jks, []byte(testkit.Password)))
	write("trust.jks", jks.String())
	fill := strings.NewReplacer("USER", testkit.User, "SECRET", testkit.Password, "CAFILE", l.CA.File, "KEYFILE", l.Client.File).Replace

	const ok = "OUT-OF-SYNC"
	sasl := "security.protocol=SASL_SSL\nssl.truststore.location=CAFILE\n"
	mutual := "security.protocol=SSL\nbootstrap.servers=SSL://" + l.MutualTLS + "\n"
	scram := sasl + "sasl.mechanism = SCRAM-SHA-512 \nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n  username=\"USER\" \\\n  password='SECRET';\nacks=all\n"
	oauth := sasl + "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url="
	var powershell []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(fill(scram), "\n", "\r\n"))) {
		powershell = append(powershell, byte(unit), byte(unit>>8))
	}
	for name, c := range map[string][2]string{
		"jaas":           {scram, ok},
		"powershell":     {string(powershell), ok},
		"librdkafka":     {"security.protocol=sasl_ssl\nssl.ca.location=CAFILE\nsasl.mechanisms=PLAIN\nsasl.username=USER\nsasl.password=SECRET", ok},
		"pem":            {mutual + "ssl.ca.location=CAFILE\nssl.key.location=KEYFILE\nssl.certificate.location=KEYFILE", ok},
		"stores":         {mutual + "ssl.truststore.location=trust.jks\nssl.truststore.password=SECRET\nssl.keystore.location=key.p12\nssl.keystore.password=SECRET", ok},
		"oauth":          {oauth + provider.URL + "\nsasl.jaas.config=x.OAuthBearerLoginModule required clientId=\"app\" clientSecret=\"SECRET\";", ok},
		"token":          {oauth + "file://" + shell.Dir + "/token", ok},
		"any-host":       {scram + "ssl.endpoint.identification.algorithm=", ok},
		"one-dead":       {"bootstrap.servers=" + testkit.FreeAddress(t) + ", " + l.Open, ok},
		"all-dead":       {"bootstrap.servers=" + testkit.FreeAddress(t) + "," + testkit.FreeAddress(t), "connection refused\nStart a broker"},
		"wrong-client":   {oauth + provider.URL + "\nsasl.oauthbearer.client.id=app\nsasl.oauthbearer.client.secret=xSECRET", "invalid_client"},
		"wrong-password": {scram + "sasl.password=xSECRET", "Check the credentials"},
		"wrong-ca":       {scram + "ssl.endpoint.identification.algorithm=\nssl.truststore.location=" + pki.New(t).File, "Set ssl.truststore.location"},
		"no-tls":         {"acks=all", "security.protocol=PLAINTEXT?"},
		"empty":          {"", "has no settings"},
		"no-login":       {"security.protocol=SSL\nssl.ca.location=CAFILE", "security.protocol=SSL?"},
		"needless-tls":   {"security.protocol=SSL\nbootstrap.servers=" + l.Open, "security.protocol=SSL?"},
		"no-protocol":    {"sasl.username=USER\nsasl.password=SECRET", "no security.protocol"},
		"no-backslash":   {strings.ReplaceAll(scram, "\\", ""), "continued lines"},
		"typo":           {"bootstrap.server=" + l.Open, "did you mean bootstrap.servers?"},
	} {
		write(name+".properties", fill(c[0]))
		// The shell gives up long before this timeout, so failures must not wait for it.
		if got := expect(t, shell, "chancery nodes list --timeout 1h --command-config "+name+".properties", c[1]); strings.Contains(got, testkit.Password) {
			t.Errorf("%s: the output shows the password: %s", name, got)
		}
	}
	expect(t, shell, "chancery produce t --create hello --command-config jaas.properties", "t:0")
	// The current context's login goes only to its own cluster.
	expect(t, shell, "chancery contexts set c --use --command-config jaas.properties && chancery nodes list -b "+l.Open, ok)
}

func TestBundle(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"delegation.token.secret.key": "LEAK-1"}})
	shell := testkit.NewShell(t, all.Bootstrap)
	pki.Write(t, filepath.Join(shell.Dir, "node.properties"), []byte("num.partitions=7\nssl.key.password=LEAK-2\nnum.io.threads=LEAK-3\nLEAK-4\n"+
		"sasl.oauthbearer.jwks.endpoint.url=https://u:LEAK-5@idp\nsasl.jaas.config=M required user_a=\"LEAK-6\";\nssl.keystore.password=${env:UNSET}\n"+
		"broker.rack=a\\\nssl.truststore.password=LEAK-7\nlog.dirs="+all.Dir()))
	pki.Write(t, filepath.Join(shell.Dir, "node.log"), []byte("started with LEAK-2 and LEAK-6\n{\"Password\": \"a LEAK\"}\nGET https://u:LEAK@host\n"+
		"-----BEGIN PRIVATE KEY-----\nLEAK\n-----END PRIVATE KEY-----\nAuthorization: Basic LEAK\nX-Api-Key: LEAK\nrun --password LEAK\nTOPIC_AUTHORIZATION_FAILED: the reason\nthe last line\n"))
	expect(t, shell, "chancery topics create t -c cleanup.policy=compact && chancery produce t -k LEAK LEAK", "t:0")
	take := func(name string, want ...string) {
		t.Helper()
		expect(t, shell, fmt.Sprintf("chancery bundle %s --admin %s --scrape-interval 1ms --config '*.properties' --log node.log --log $(find %s -path '*/t-0/*.log') && echo done",
			name, all.Admin, all.Dir()), "done\n")
		archive, err := zip.OpenReader(filepath.Join(shell.Dir, name))
		check(t, err)
		defer archive.Close()
		var everything strings.Builder
		for _, f := range archive.File {
			data, err := fs.ReadFile(archive, f.Name)
			check(t, err)
			fmt.Fprintln(&everything, f.Name, string(data))
			if strings.Contains(string(data), "LEAK") {
				t.Errorf("%s holds a secret:\n%s", f.Name, data)
			}
		}
		for _, text := range append(want, "num.partitions=7", "the last line", "the reason", `t-0": {`, "may hold records") {
			if !strings.Contains(everything.String(), text) {
				t.Errorf("%s lacks %q", name, text)
			}
		}
	}
	take("up.zip", "metrics-2.txt #", "goroutine profile", `"findings"`, `"cleanup.policy": "compact"`)
	all.Stop()
	take("down.zip", "cluster: cannot connect", "goroutines.txt: ")
}
