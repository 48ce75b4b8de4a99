//go:build jvm

package jvm

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/cutover"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// threeBrokers is an Apache Kafka whose first broker is also its controller. Links connect with TLS, and applications through fronts.
type threeBrokers struct {
	brokers []*kafka
	fronts  []*cutover.Front
	secured []string
}

func startThreeBrokers(t *testing.T, k *tools, authority *pki.Authority) *threeBrokers {
	t.Helper()
	c := &threeBrokers{}
	controller := testkit.FreeAddress(t)
	for id := 1; id <= 3; id++ {
		dir := t.TempDir()
		front := cutover.StartFront(t, io.Copy)
		plain := testkit.FreeAddress(t)
		secured := testkit.FreeAddress(t)
		behind := testkit.FreeAddress(t)
		roles := "broker"
		listeners := fmt.Sprintf("PLAINTEXT://%s,SSL://%s,APPS://", plain, secured)
		advertised := listeners + front.Address()
		listeners += behind
		if id == 1 {
			roles = "broker,controller"
			listeners += ",CONTROLLER://" + controller
		}
		b := &kafka{tools: k, config: filepath.Join(dir, "server.properties"), bootstrap: plain}
		pki.Write(t, b.config, []byte(strings.Join([]string{
			"process.roles=" + roles, fmt.Sprint("node.id=", id), "controller.quorum.voters=1@" + controller, "controller.listener.names=CONTROLLER",
			"listeners=" + listeners, "advertised.listeners=" + advertised, "log.dirs=" + filepath.Join(dir, "data"),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,APPS:PLAINTEXT,CONTROLLER:PLAINTEXT",
			"ssl.keystore.type=PEM", "ssl.keystore.location=" + authority.Issue("broker").File,
			"default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=2", "log.cleaner.dedupe.buffer.size=4194304",
		}, "\n")))
		k.run(t, "", storageTool, "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c", b.config).ok()
		b.start(t)
		front.SwitchTo(behind)
		c.brokers = append(c.brokers, b)
		c.fronts = append(c.fronts, front)
		c.secured = append(c.secured, secured)
	}
	return c
}

// connect is a worker of Kafka Connect with the connectors of programs/Connect.java.
type connect struct {
	*program
	rest string
}

func startConnect(t *testing.T, k *tools, bootstrap string, more ...string) *connect {
	t.Helper()
	dir := t.TempDir()
	rest := "http://" + testkit.FreeAddress(t)
	services := filepath.Join(dir, "META-INF", "services")
	config := filepath.Join(dir, "worker.properties")
	if err := os.MkdirAll(services, 0o755); err != nil {
		t.Fatal(err)
	}
	pki.Write(t, filepath.Join(services, "org.apache.kafka.connect.source.SourceConnector"), []byte("Connect$Numbers\n"))
	pki.Write(t, filepath.Join(services, "org.apache.kafka.connect.sink.SinkConnector"), []byte("Connect$Printer\n"))
	const converter = "org.apache.kafka.connect.storage.StringConverter"
	pki.Write(t, config, []byte(strings.Join(append([]string{
		"bootstrap.servers=" + bootstrap, "group.id=workers", "listeners=" + rest, "plugin.discovery=service_load",
		"key.converter=" + converter, "value.converter=" + converter, "offset.flush.interval.ms=1000", "scheduled.rebalance.max.delay.ms=0",
		"config.storage.topic=connect-configs", "offset.storage.topic=connect-offsets", "status.storage.topic=connect-status",
		"offset.storage.partitions=2", "status.storage.partitions=2", "consumer.session.timeout.ms=10000",
	}, more...), "\n")))
	with := &tools{t: k.t, classPath: k.classPath + string(os.PathListSeparator) + dir, logging: k.logging}
	return &connect{with.start(t, "Connect", config), rest}
}

// put stores a connector's config, as soon as the worker can.
func (c *connect) put(t *testing.T, name, config string) {
	t.Helper()
	wait.Until(t, "the config of "+name, func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, c.rest+"/connectors/"+name+"/config", strings.NewReader(config))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode >= http.StatusMultipleChoices {
			return fmt.Errorf("%s: %s", resp.Status, body)
		}
		return nil
	})
}

func (c *connect) awaitMore(t *testing.T) {
	t.Helper()
	want := c.count(`^read `) + 100
	wait.For(t, "further numbers to be read", func() bool { return c.count(`^read `) >= want })
}

// TestMigrateKafkaConnect moves a running worker with both its connectors. Connect delivers at least once, so numbers may repeat.
func TestMigrateKafkaConnect(t *testing.T) {
	k := installTools(t)
	authority := pki.New(t)
	source := startThreeBrokers(t, k, authority)
	makeTopic(t, source.brokers[0].bootstrap, "numbers", 3, 3, nil)
	m, p := startMirroring(t, strings.Join(source.secured, ",")+" --credentials old", 3, map[string]string{"default.replication.factor": "1"})
	backend := source.fronts[0].Attach(t, p)
	m.check(os.MkdirAll(filepath.Join(p.Dir(), "credentials"), 0o700))
	pki.Write(t, filepath.Join(p.Dir(), "credentials", "old.properties"),
		[]byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+authority.File+"\n"))

	worker := startConnect(t, k, source.fronts[0].Address())
	worker.put(t, "numbers", `{"connector.class": "Connect$Numbers"}`)
	worker.put(t, "printer", `{"connector.class": "Connect$Printer", "topics": "numbers"}`)
	worker.awaitMore(t)

	m.migrate("1. Create a link")
	source.brokers[2].stop(t)
	worker.awaitMore(t)
	source.brokers[2].start(t)
	m.migrate("2. Wait and check")
	m.migrate("3. Prepare the switch")
	for _, front := range source.fronts {
		front.SwitchTo(backend)
	}
	m.migrate("4. Switch and promote").says(`^connect-offsets +old +promoted `)
	for _, b := range source.brokers {
		b.kill(t)
	}
	m.run("chancery topics describe numbers").says(`^REPLICAS +3$`)

	// The worker must be able to store a config here, and its successor must find that config and the offsets.
	worker.awaitMore(t)
	worker.put(t, "numbers", `{"connector.class": "Connect$Numbers", "version": "2"}`)
	wait.For(t, "the source connector to restart", func() bool { return worker.count(`^begins [1-9]`) > 0 })
	worker.awaitMore(t)
	worker.kill(t)
	successor := startConnect(t, k, m.destination)
	successor.awaitLine(t, `^begins [1-9]`)
	successor.awaitMore(t)
	if n := successor.count(`^read 0$`) + worker.count(`^read 0$`); n != 1 {
		t.Errorf("the first number was read %d times, want once", n)
	}

	written := map[string]bool{}
	for _, r := range readAll(t, m.destination, "numbers", kgo.ReadUncommitted()) {
		written["read "+string(r.Value)] = true
	}
	// The last ones may not have reached all partitions yet.
	for n := range len(written) - 50 {
		if !written["read "+strconv.Itoa(n)] {
			t.Fatalf("%d is not among the %d numbers in the topic", n, len(written))
		}
	}
	wait.Until(t, "every number to be read", func() error {
		for _, line := range append(worker.output(), successor.output()...) {
			delete(written, line)
		}
		if len(written) > 0 {
			return fmt.Errorf("%d are missing", len(written))
		}
		return nil
	})
}
