package registry

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// advertised returns what a client of Kafka learns about the registry's address.
func advertised(t *testing.T, client *kgo.Client) string {
	result, err := report.SchemaRegistry.Get(wait.Context(t), client, report.Query{})
	must(t, err)
	return fmt.Sprint(result.Rows)
}

// wantAudited checks that each text is in one of the registry's lines in the audit log.
func (c *registryServer) wantAudited(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !regexp.MustCompile(`logger=audit .*api=SchemaRegistry .*` + text).MatchString(c.Log()) {
			c.t.Errorf("the audit log has no line with %q", text)
		}
	}
}

func TestLoginsAndRightsAreKafkas(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	open := testkit.FreeAddress(t)
	sasl := testkit.FreeAddress(t)
	mutual := testkit.FreeAddress(t)
	l.Properties["schema.registry.listeners"] = strings.Join([]string{open, sasl, mutual}, ",")
	l.Properties["schema.registry.listener.names"] = "PLAINTEXT,SASL,SSL"
	l.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	l.Properties["super.users"] = "User:ANONYMOUS"
	c := start(t, l.Properties)
	c.url = "http://" + open
	c.connectTo(l.Open)
	c.register("orders-value", "approved")
	c.Run("acls add --principal alice --principal bob --producer --topic '*'")
	c.Run("acls add --principal alice --deny --topic salaries --operation all")
	c.register("salaries-value", "secret")
	c.want("POST /subjects/gone/versions", `{"schema":"[\"R\"]","references":[{"name":"R","subject":"salaries-value","version":1}]}`, `"id":3`)
	c.want("DELETE /subjects/gone", "", "[1]")

	https := func(config *tls.Config) *http.Client {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
		t.Cleanup(client.CloseIdleConnections)
		return client
	}
	withLogin := func(authorization string) api {
		return api{t, "https://" + sasl, https(&tls.Config{RootCAs: l.CA.Pool}), authorization}
	}
	for _, alice := range []api{
		withLogin(basic(testkit.User, testkit.Password)), withLogin("Bearer " + l.CA.Token(testkit.User, nil)),
		{t, "https://" + mutual, https(l.TLS()), ""},
	} {
		alice.want("POST /subjects/orders-value/versions", avro("approved"), `"id":1`)
		alice.want("POST /subjects/orders-value/versions", avro("unapproved"), "the right ALTER on the topic 'orders'")
		alice.want("GET /subjects", "", `["orders-value"]`)
		alice.want("GET /schemas/ids/2", "", "40301")
		alice.want("GET /associations/resources/-/salaries", "", `"error_code":404`)
	}
	for _, authorization := range []string{"", basic(testkit.User, "wrong"), "Bearer " + l.CA.Token(testkit.User, map[string]any{"exp": 1})} {
		withLogin(authorization).want("GET /schemas/ids/1", "", `"error_code":401`)
	}
	if status, _, err := (api{t, "https://" + mutual, https(&tls.Config{RootCAs: l.CA.Pool}), ""}).do("GET /subjects", ""); err == nil {
		t.Errorf("without a certificate: got the status %d, want no connection", status)
	}

	c.wantAudited("resource=salaries", "credentials are not valid", "HTTP_403", "registered id 1")

	setPassword := func(password string) {
		upsert := kadm.UpsertSCRAM{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
		_, err := kadm.NewClient(connect(t, l.Open)).AlterUserSCRAMs(wait.Context(t), nil, []kadm.UpsertSCRAM{upsert})
		must(t, err)
	}
	setPassword("first")
	withLogin(basic("bob", "first")).want("GET /schemas/ids/1", "", "approved")
	setPassword("second")
	withLogin(basic("bob", "first")).want("GET /schemas/ids/1", "", `"error_code":401`)

	alice := connect(t, l.MutualTLS, kgo.DialTLSConfig(l.TLS()))
	if err := produce(t, alice, "_schemas", nil); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a write to _schemas with WRITE alone: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
	if got := advertised(t, alice); !strings.Contains(got, "https://"+mutual) {
		t.Errorf("got the address %s, want https://%s", got, mutual)
	}
}

func TestPagesOfOtherSitesAreRefused(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	for _, edit := range []func(*http.Request){
		func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") },
		func(r *http.Request) { r.Host = "rebound.example.com"; r.Header.Set("User-Agent", "Mozilla/5.0") },
	} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, c.url+"/subjects/s/versions", strings.NewReader(avro("a")))
		edit(req)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("with the headers %v: got %s, want 403", req.Header, resp.Status)
		}
	}
	c.want("POST /subjects/s/versions", strings.Repeat(" ", 4<<20), `"error_code":413`)
	c.wantAudited("Pages of other sites", "HTTP_413")
	c.want("GET /subjects", "", "[]")
	if got := c.Run("topics list"); strings.Contains(got, "_schemas") {
		t.Errorf("got the topics\n%s\nwant no _schemas before the first change: a link could not mirror it", got)
	}
}

func TestTenantsHaveTheirOwnRegistriesInCI(t *testing.T) {
	slots.Parallel(t)
	kafka := []string{testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)}
	web := []string{testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)}
	c := start(t, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s,GLOBEX://%s", kafka[0], kafka[1], kafka[2]),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT", "tenant.listener.names": "ACME,GLOBEX",
		"schema.registry.listeners": strings.Join(web, ","), "schema.registry.listener.names": "PLAINTEXT,ACME,GLOBEX",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	})
	c.connectTo(kafka[0])
	operator := api{t: t, url: "http://" + web[0]}
	acme := api{t: t, url: "http://" + web[1]}
	globex := api{t: t, url: "http://" + web[2]}
	acme.want("GET /subjects", "", "does not admit")
	c.Run("tenants create acme listeners=ACME super.users=User:ANONYMOUS max.schemas=1 request.rate=1000")
	c.Run("tenants create globex listeners=GLOBEX super.users=User:ANONYMOUS")
	c.Run("policies set cleanup.policy --allow delete")
	c.Run("policies set confluent.value.schema.validation --allow true --tenant acme")

	acme.importAs(1, "orders-value", "of_acme")
	globex.importAs(1, "orders-value", "of_globex")
	acme.want("GET /schemas/ids/1", "", "of_acme")
	globex.want("GET /schemas/ids/1", "", "of_globex")
	operator.want("GET /schemas/ids/1", "", "40403")
	acme.want("POST /subjects/more/versions", avro("more"), "max.schemas of 1")
	second := globex.register("orders-value", "more")
	wait.Until(t, "the use of max.schemas", func() error {
		var rows []struct {
			Key  string
			Used int
		}
		must(t, json.Unmarshal([]byte(c.Run("tenants usage globex -o json")), &rows))
		if got := fmt.Sprint(rows); !strings.Contains(got, "{max.schemas 2}") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})

	client := connect(t, kafka[1])
	if _, err := kadm.NewClient(client).CreateTopic(wait.Context(t), 1, 1, nil, "orders"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a topic without validation: got %v, want POLICY_VIOLATION", err)
	}
	testkit.CreateTopic(wait.Context(t), t, kadm.NewClient(client), "orders", 1, 1, "confluent.value.schema.validation=true")
	must(t, produce(t, client, "orders", framed(1)))
	if err := produce(t, client, "orders", framed(second)); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("an id of the other tenant: got %v, want INVALID_RECORD", err)
	}
	operator.register("orders-value", "of_operator")
	operator.want("GET /tenants/acme/schemas/ids/1", "", "of_acme")
	globex.want("GET /tenants/acme/schemas/ids/1", "", "only their own registry")
	c.Run(`produce @acme/orders --value-schema orders-value '{"of_acme":7}'`)
	c.Run(`produce @acme/orders --value-schema @acme/orders-value '{"of_acme":8}'`)
	c.shows("chancery consume @acme/orders -o value", `{"of_acme":7} {"of_acme":8}`)
	c.shows("chancery schemas show @acme/orders-value@1; chancery schemas list '@globex/*'", "of_acme", fmt.Sprint("orders-value 2 ", second))
	c.shows("chancery schemas compare @acme/orders-value orders-value", "subjects of one tenant")
	const check = `echo '["R"]' | chancery schemas check @acme/list - --format avro --reference R=`
	c.shows(check+"@acme/orders-value@1", "list compatible")
	c.shows(check+"@globex/orders-value", "subjects of one tenant")
	c.shows("chancery schemas show @acme/orders-value --schema-registry "+operator.url, "add /tenants/NAME")
	c.wantAudited("does not admit", "only their own registry")
	if _, err := kadm.NewClient(client).DeleteTopic(wait.Context(t), "_schemas"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("the deletion of _schemas: got %v, want POLICY_VIOLATION", err)
	}

	testkit.NewShell(t, kafka[2]).Run("chancery acls add --principal '*' --producer --topic orders")
	c.Run("tenants alter globex super.users=")
	globex.want("POST /subjects/orders-value/versions", avro("third"), "ALTER")
	c.Run("tenants alter globex schema.registry.producers.register=true")
	globex.register("orders-value", "third")

	c.Run("tenants delete globex --delete-topics")
	c.Run("tenants create globex listeners=GLOBEX super.users=User:ANONYMOUS")
	globex.want("GET /schemas/ids/1", "", "40403")
}

func TestWritesAreRefusedBesideAnotherRegistry(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.register("s", "first")
	client := c.NewClient()
	member := ""
	wait.Until(t, "a member of the group", func() error {
		join := &kmsg.JoinGroupRequest{
			Group: "schema-registry", ProtocolType: "sr", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, MemberID: member,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "v0"}},
		}
		resp, err := join.RequestWith(wait.Context(t), client)
		if err != nil {
			return err
		}
		member = resp.MemberID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	c.want("POST /subjects/s/versions", avro("second"), "Another registry is running")
	c.want("POST /subjects/s/versions", avro("first"), `"id":1`)
	leave := &kmsg.LeaveGroupRequest{Group: "schema-registry", Members: []kmsg.LeaveGroupRequestMember{{MemberID: member}}}
	_, err := leave.RequestWith(wait.Context(t), client)
	must(t, err)
	c.want("POST /subjects/s/versions", avro("second"), `"id":2`)
}

func TestATopicThatWouldExpireIsRefused(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.CreateTopic("_schemas", 1, 1)
	c.want("POST /subjects/s/versions", avro("a"), "Set its cleanup.policy to compact")
	c.Run("topics delete _schemas")
	c.CreateTopic("_schemas", 2, 1, "cleanup.policy=compact")
	c.want("POST /subjects/s/versions", avro("a"), `"id":1,`)
}

func TestOlderJavaClientsGetOnlyTheFieldsThatTheyKnow(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	for _, step := range []struct{ method, path, takesUnknown, want string }{
		{"POST", "/subjects/s/versions", "", "[id]"},
		{"POST", "/subjects/s", "", "[id schema schemaType subject version]"},
		{"GET", "/subjects/s/versions/latest", "", "[id schema schemaType subject version]"},
		{"GET", "/schemas/ids/1", "", "[schema schemaType]"},
		{"POST", "/subjects/s/versions", "true", "[guid id schema schemaType subject version]"},
	} {
		req, _ := http.NewRequestWithContext(t.Context(), step.method, c.url+step.path, strings.NewReader(avro("a")))
		req.Header.Set("User-Agent", "Java/11.0.2")
		req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		req.Header.Set("Confluent-Accept-Unknown-Properties", step.takesUnknown)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		var fields map[string]any
		must(t, json.NewDecoder(resp.Body).Decode(&fields))
		resp.Body.Close()
		if got := fmt.Sprint(slices.Sorted(maps.Keys(fields))); got != step.want {
			t.Errorf("%+v: got the fields %s", step, got)
		}
	}
}

func TestIDsSkipTheRecordsThatWereDeleted(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.CreateTopic("_schemas", 1, 1)
	// The command produce would ask the registry for subjects, which could then read the record before it is deleted.
	c.Produce("_schemas", kgo.StringRecord("lost"))
	c.DeleteRecords("_schemas", 1)
	c.Run("configs set topic _schemas cleanup.policy=compact")
	if first, second := c.register("a", "a"), c.register("b", "b"); first < 1_000_000 || second != first+1 {
		t.Errorf("got the ids %d and %d, want two in a row after a skip", first, second)
	}
}
