package registry

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

var must = testkit.Must

// api is a client of a registry.
type api struct {
	t   *testing.T
	url string
	// The rest may be unset.
	client        *http.Client
	authorization string
}

// do sends a request such as "GET /subjects".
func (a api) do(line, body string) (status int, text string, _ error) {
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(a.t.Context(), method, a.url+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if a.authorization != "" {
		req.Header.Set("Authorization", a.authorization)
	}
	resp, err := cmp.Or(a.client, http.DefaultClient).Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	read, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(read), err
}

func (a api) check(line, body, want string) error {
	status, got, err := a.do(line, body)
	if err != nil {
		return fmt.Errorf("%s at %s: %w", line, a.url, err)
	}
	if !strings.Contains(got, want) {
		return fmt.Errorf("%s at %s: got %d %s, want %s", line, a.url, status, got, want)
	}
	return nil
}

// want checks that the response has a text, and await waits for that.
func (a api) want(line, body, text string) {
	a.t.Helper()
	must(a.t, a.check(line, body, text))
}

func (a api) await(line, body, text string) {
	a.t.Helper()
	wait.Until(a.t, "the registry's answer", func() error { return a.check(line, body, text) })
}

func (a api) tryRegister(subject, name string) (int32, error) {
	var got struct{ ID int32 }
	_, text, err := a.do("POST /subjects/"+subject+"/versions", avro(name))
	if err != nil {
		return 0, fmt.Errorf("register %s: %w", name, err)
	}
	if json.Unmarshal([]byte(text), &got) != nil || got.ID == 0 {
		return 0, fmt.Errorf("register %s: got %s, want an id", name, text)
	}
	return got.ID, nil
}

func (a api) register(subject, name string) int32 {
	a.t.Helper()
	id, err := a.tryRegister(subject, name)
	must(a.t, err)
	return id
}

// importAs gives a schema an id of the caller's choice, such as the 1 that each tenant of release 1.0 has.
func (a api) importAs(id int32, subject, name string) {
	a.t.Helper()
	a.want("PUT /mode?force=true", `{"mode":"IMPORT"}`, "IMPORT")
	a.want("POST /subjects/"+subject+"/versions", fmt.Sprintf(`{"id":%d,%s`, id, avro(name)[1:]), fmt.Sprint(`"id":`, id))
	a.want("DELETE /mode", "", "IMPORT")
}

// avro returns a request with a record of one number. Schemas of any two names are compatible.
func avro(name string) string {
	return fmt.Sprintf(`{"schema":%q}`, fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"long","default":0}]}`, name))
}

func framed(id int32, payload ...byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}

const metadataMinAge = 50 * time.Millisecond

// registryServer runs in the test's process.
type registryServer struct {
	*testkit.Cluster
	*testkit.All
	api
}

func start(t *testing.T, more map[string]string) *registryServer {
	address := testkit.FreeAddress(t)
	properties := map[string]string{
		"schema.registry.listeners": address, "offsets.topic.num.partitions": "2", "group.initial.rebalance.delay.ms": "0",
		"mirroring.sync.interval.ms": "200", "mirroring.configs.interval.ms": "200", "mirroring.promotion.quiet.ms": "100",
	}
	maps.Copy(properties, more)
	c := &registryServer{All: testkit.StartAll(t, testkit.AllOptions{Properties: properties}), api: api{t: t, url: "http://" + address}}
	c.connectTo(c.Bootstrap)
	return c
}

// connectTo leads the clients and the commands to a listener.
func (c *registryServer) connectTo(address string) {
	c.Cluster = testkit.Connect(c.t, []string{address}, kgo.MetadataMinAge(metadataMinAge))
}

func connect(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	return testkit.NewClient(t, append(options, kgo.SeedBrokers(address), kgo.MetadataMinAge(metadataMinAge))...)
}

func produce(t *testing.T, client *kgo.Client, topic string, values ...[]byte) error {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: value})
	}
	return client.ProduceSync(wait.Context(t), records...).FirstErr()
}
