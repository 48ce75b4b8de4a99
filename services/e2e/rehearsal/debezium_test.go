package rehearsal

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
)

const workerProperties = `group.id=bank.connect
config.storage.topic=bank.connect-configs
offset.storage.topic=bank.connect-offsets
status.storage.topic=bank.connect-status
offset.storage.partitions=1
status.storage.partitions=1
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
exactly.once.source.support=enabled
consumer.isolation.level=read_committed
consumer.fetch.max.wait.ms=3000
scheduled.rebalance.max.delay.ms=0
plugin.discovery=service_load
`

// capture is the way of the tables through one converter: a source connector of Debezium, its topics, and testdata/RowSink.java.
type capture struct {
	progress
	// source names the source connector, its replication slot and its topics.
	source, title, converter string
	// sink and rows are guarded by the mutex of debezium. Each launch has a new sink, which reads from the beginning.
	sink  string
	sinks int
	rows  map[string]string
}

func (c *capture) topics() []string {
	return []string{"bank." + c.source + ".public.accounts", "bank." + c.source + ".public.payments"}
}

// debezium is a worker of Kafka Connect that captures the changes of a bank's database.
type debezium struct {
	machine
	login          login
	owner          tenant
	db             postgres
	classPath, url string
	captures       []*capture

	worker    *process
	launches  int
	stopInput func() error
	mu        sync.Mutex
}

func newDebezium(t testing.TB, r *rehearsal) application {
	d := &debezium{
		machine:  r.machine,
		login:    r.bank.app,
		owner:    r.bank,
		db:       startPostgres(t, r.machine),
		url:      "http://" + testkit.FreeAddress(t),
		captures: []*capture{{source: "json", title: "Connect's JSON, no registry", converter: "org.apache.kafka.connect.json.JsonConverter"}},
	}
	jars := tool("debezium/*")
	d.classPath = d.compile(t, "RowSink", jars) + ":" + jars
	d.write(t, "classes/RowSink/META-INF/services/org.apache.kafka.connect.sink.SinkConnector", "RowSink\n")
	if confluent := os.Getenv("CONFLUENT_CLASSPATH"); confluent != "" {
		d.classPath += ":" + confluent
		d.captures = []*capture{
			{source: "avro", title: "Confluent's Avro", converter: "io.confluent.connect.avro.AvroConverter"},
			{source: "jsonschema", title: "Confluent's JSON Schema", converter: "io.confluent.connect.json.JsonSchemaConverter"},
			{source: "protobuf", title: "Confluent's Protobuf", converter: "io.confluent.connect.protobuf.ProtobufConverter"},
		}
		for _, c := range d.captures {
			if _, err := output(exec.CommandContext(t.Context(), "javap", "-cp", d.classPath, c.converter)); err != nil {
				t.Fatalf("CONFLUENT_CLASSPATH must have the class %s: %v", c.converter, err)
			}
		}
	}
	r.bank.admin.run(t, "acls add --principal %s --operation read --pattern prefixed --group connect-", d.login.user)
	r.bank.admin.run(t, "acls add --principal %s --operation write --transactional-id connect-cluster-bank.connect", d.login.user)
	for _, c := range d.captures {
		r.bank.admin.run(t, "topics create %s -p 1 -c cleanup.policy=compact -c segment.bytes=1048576", strings.Join(c.topics(), " "))
	}
	return d
}

// launch creates the source connectors only once. After a restore, the worker must find them and their offsets in its topics.
func (d *debezium) launch(t testing.TB) {
	properties := workerProperties + "listeners=" + d.url + "\n"
	for _, prefix := range []string{"", "producer.", "consumer.", "admin."} {
		properties += d.login.properties(prefix)
	}
	d.launches++
	cmd := java(d.classPath, "org.apache.kafka.connect.cli.ConnectDistributed", d.write(t, "worker.properties", properties))
	d.worker = d.start(t, "Connect", cmd, d.apply)
	d.worker.awaitHealthy(t, d.url+"/health")
	for _, c := range d.captures {
		if d.launches == 1 {
			d.put(t, c.source, c.converter, d.sourceConfig(c))
		}
		d.startSink(t, c)
	}
}

// startSink forgets the rows, and ignores earlier sinks from now on.
func (d *debezium) startSink(t testing.TB, c *capture) {
	d.mu.Lock()
	c.sinks++
	c.sink = fmt.Sprintf("%s-sink-%d", c.source, c.sinks)
	c.rows = map[string]string{}
	d.mu.Unlock()
	d.put(t, c.sink, c.converter, map[string]string{"connector.class": "RowSink", "topics": strings.Join(c.topics(), ",")})
}

func (d *debezium) sourceConfig(c *capture) map[string]string {
	return map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname": "127.0.0.1",
		"database.port":     d.db.port,
		"database.user":     "postgres",
		"database.dbname":   "postgres",
		"plugin.name":       "pgoutput",
		"slot.name":         c.source,
		"topic.prefix":      "bank." + c.source,
		// The database keeps its log, so that the connector can go back to the offset of a recovery point.
		"lsn.flush.mode": "manual",
	}
}

func (d *debezium) put(t testing.TB, name, converter string, config map[string]string) {
	for _, prefix := range []string{"key.converter", "value.converter"} {
		config[prefix] = converter
		config[prefix+".schema.registry.url"] = "https://" + d.login.registry
		config[prefix+".schema.registry.ssl.truststore.type"] = "PEM"
		config[prefix+".schema.registry.ssl.truststore.location"] = d.login.caFile
		config[prefix+".basic.auth.credentials.source"] = "USER_INFO"
		config[prefix+".basic.auth.user.info"] = d.login.user + ":" + password
	}
	body, err := json.Marshal(config)
	testkit.Must(t, err)
	d.request(t, http.MethodPut, "/connectors/"+name+"/config", body)
}

// request waits until the worker takes a change, which it does not while it rebalances.
func (d *debezium) request(t testing.TB, method, path string, body []byte) {
	await(t, "Connect to take "+path, func() error {
		testkit.Must(t, d.worker.ended())
		_, err := call(method, d.url+path, body)
		return err
	})
}

// apply takes a line of a sink.
func (d *debezium) apply(line string) {
	sink, row, _ := strings.Cut(line, " ")
	key, columns, _ := strings.Cut(row, " ")
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.captures {
		if c.sink != sink {
			continue
		}
		c.add(1)
		if columns == "" {
			delete(c.rows, key)
		} else {
			c.rows[key] = columns
		}
	}
}

// failure returns the root cause if the worker has ended, or reports that a task of a capture has failed.
func (d *debezium) failure(c *capture) error {
	for _, connector := range []string{c.source, c.sink} {
		body, err := call(http.MethodGet, d.url+"/connectors/"+connector+"/tasks/0/status", nil)
		if err != nil {
			continue // A task has no status until it starts.
		}
		var task struct{ State, Trace string }
		if err := json.Unmarshal(body, &task); err != nil {
			return err
		}
		if task.State == "FAILED" {
			causes := strings.Split(task.Trace, "Caused by: ")
			cause, _, _ := strings.Cut(causes[len(causes)-1], "\n")
			return fmt.Errorf("the connector %s has failed: %s", connector, cause)
		}
	}
	return d.worker.ended()
}

// restartRefused gives the connectors that have never worked another chance, since an upgrade may accept their schemas.
func (d *debezium) restartRefused(t testing.TB) {
	for _, c := range d.captures {
		if c.count() > 0 {
			continue
		}
		for _, connector := range []string{c.source, c.sink} {
			d.request(t, http.MethodPost, "/connectors/"+connector+"/restart?includeTasks=true&onlyFailed=true", nil)
		}
	}
}

func (d *debezium) feed(t testing.TB) {
	d.stopInput = every(t, 3*time.Second, d.db.change)
	for _, c := range d.captures {
		before := c.count()
		await(t, "a change through "+c.title, func() error {
			// A failed connector shows in its own result, and does not stop the others.
			if c.count() == before && d.failure(c) == nil {
				return errors.New("got none")
			}
			return nil
		})
	}
}

func (d *debezium) results() (results []result) {
	for _, c := range d.captures {
		results = append(results, result{"Debezium (" + c.title + ")", &c.progress, func(t testing.TB) string { return d.settle(t, c) }})
	}
	return results
}

func (d *debezium) settle(t testing.TB, c *capture) string {
	testkit.Must(t, d.stopInput())
	tables := d.db.rows(t)
	c.awaitExact(t, func() error { return d.failure(c) }, func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		return compareRows(tables, c.rows)
	})
	return fmt.Sprintf("%d rows", len(tables))
}

func (d *debezium) tables() (owner tenant, topics []string) {
	return d.owner, lists.Flat(d.captures, (*capture).topics)
}

func (d *debezium) reread(t testing.TB) (summary string) {
	for _, c := range d.captures {
		d.startSink(t, c)
	}
	for _, c := range d.captures {
		summary = d.settle(t, c)
	}
	return summary
}

func (d *debezium) kill() {
	d.worker.kill()
	d.stopInput()
}

// rewind excuses nothing: the database has survived, so the topics must catch up with it.
func (d *debezium) rewind(testing.TB, time.Time) {}
