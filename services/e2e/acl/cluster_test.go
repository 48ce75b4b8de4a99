package acl

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	superUser = "admin"
	password  = "password"
	timeout   = time.Minute
)

// right is an operation on a type of resource.
type right struct {
	op acl.Operation
	on acl.ResourceType
}

func (r right) String() string { return r.op.String() + "-" + r.on.String() }

type entry = kmsg.CreateACLsRequestCreation

// entries returns ACLs for the resources with a prefix, or for all if it is empty.
func entries(permission kmsg.ACLPermissionType, prefix string, rights ...right) (list []entry) {
	for _, r := range rights {
		e := entry{ResourceType: r.on, ResourceName: acl.Wildcard, ResourcePatternType: acl.Literal, Host: "127.0.0.0/8", Operation: r.op, PermissionType: permission}
		if r.on == acl.Cluster {
			e.ResourceName = acl.ClusterName
		} else if prefix != "" {
			e.ResourceName = prefix
			e.ResourcePatternType = acl.Prefixed
		}
		list = append(list, e)
	}
	return list
}

// secured has ACLs, and sends raw requests as any of its users. Its own clients are the super user's.
type secured struct {
	*testkit.Cluster
	*testkit.All
	t         *testing.T
	addresses map[api.Listeners]string
	conns     map[string]net.Conn

	tenantAddresses map[string]string
}

// start runs a cluster whose users have the given ACLs.
func start(t *testing.T, users map[string][]entry) *secured {
	jaas := fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%q", superUser, password)
	for user := range users {
		jaas += fmt.Sprintf(" %q=%q", "user_"+user, password)
	}
	broker := testkit.FreeAddress(t)
	controller := testkit.FreeAddress(t)
	c := &secured{t: t, addresses: map[api.Listeners]string{api.Broker: broker, api.Controller: controller}, conns: map[string]net.Conn{}}
	properties := map[string]string{
		"listeners":                                       "CLIENT://" + broker + ",CONTROLLER://" + controller,
		"controller.listener.names":                       "CONTROLLER",
		"listener.security.protocol.map":                  "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":                         "PLAIN",
		"listener.name.client.plain.sasl.jaas.config":     jaas + ";",
		"listener.name.controller.plain.sasl.jaas.config": jaas + ";",
		"authorizer.class.name":                           "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"otlp.endpoint":                                   testkit.StartCollector(t).URL,
		"authorizer.audit":                                "none",
		"super.users":                                     "User:" + superUser,
		"delegation.token.secret.key":                     "key",
		"offsets.topic.num.partitions":                    "2",
		"transaction.state.log.num.partitions":            "2",
		"share.coordinator.state.topic.num.partitions":    "2",
		"group.streams.initial.rebalance.delay.ms":        "0",
	}
	c.tenantAddresses = map[string]string{}
	properties["tenant.listener.names"] = strings.Join(tenantNames, ",")
	for _, name := range tenantNames {
		c.tenantAddresses[name] = testkit.FreeAddress(t)
		properties["listeners"] += "," + strings.ToUpper(name) + "://" + c.tenantAddresses[name]
		properties["listener.security.protocol.map"] += "," + strings.ToUpper(name) + ":SASL_PLAINTEXT"
		properties["listener.name."+name+".sasl.enabled.mechanisms"] = "PLAIN,SCRAM-SHA-512"
		properties["listener.name."+name+".plain.sasl.jaas.config"] = jaas + ";"
	}
	// No timer may write to the logs, in which the tests look for the effects of denied requests.
	for _, group := range []string{"group.consumer.", "group.share.", "group.streams."} {
		properties[group+"assignment.interval.ms"] = "0"
		properties[group+"session.timeout.ms"] = "600000"
		properties[group+"max.session.timeout.ms"] = "600000"
	}
	c.All = testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	c.Cluster = testkit.Connect(t, []string{broker}, loginAs(superUser))
	create := &kmsg.CreateACLsRequest{Version: 3}
	for user, list := range users {
		for _, e := range list {
			e.Principal = "User:" + user
			create.Creations = append(create.Creations, e)
		}
	}
	c.must(superUser, create)
	for keyType := range int8(3) {
		wait.For(c.t, "an internal topic", func() bool {
			find := &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: keyType, CoordinatorKeys: []string{"g:AAAAAAAAAAAAAAAAAAAAAg:0"}}
			return errorsIn(c.ask(api.Broker, superUser, find)) == nil
		})
	}
	c.awaitCoordinators()
	wait.For(c.t, "the controller's registration", func() bool {
		return len(c.ask(api.Controller, superUser, &kmsg.DescribeClusterRequest{Version: 1, EndpointType: 2}).(*kmsg.DescribeClusterResponse).Brokers) > 0
	})
	return c
}

// awaitCoordinators waits until all shards have loaded. FindCoordinator succeeds earlier, as soon as a shard has an owner.
func (c *secured) awaitCoordinators() {
	for _, list := range []kmsg.Request{new(kmsg.ListGroupsRequest), new(kmsg.ListTransactionsRequest)} {
		wait.For(c.t, "the coordinators to load", func() bool { return errorsIn(c.ask(api.Broker, superUser, list)) == nil })
	}
}

func loginAs(user string) kgo.Opt {
	return kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())
}

func (c *secured) client(user string, opts ...kgo.Opt) *kgo.Client {
	return testkit.NewClient(c.t, append(opts, kgo.SeedBrokers(c.addresses[api.Broker]), loginAs(user))...)
}

// pipeline sends requests in one write and returns their responses.
func (c *secured) pipeline(on api.Listeners, user string, reqs ...kmsg.Request) (resps []kmsg.Response) {
	c.t.Helper()
	key := user + "@" + c.addresses[on]
	if c.conns[key] == nil {
		conn, err := net.Dial("tcp", c.addresses[on])
		testkit.Must(c.t, err)
		c.t.Cleanup(func() { conn.Close() })
		c.conns[key] = conn
		c.pipeline(on, user, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
			&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)})
	}
	conn := c.conns[key]
	var frames []byte
	for i, req := range reqs {
		frames = append(frames, new(kmsg.RequestFormatter).AppendRequest(nil, req, int32(i))...)
	}
	conn.SetDeadline(time.Now().Add(timeout))
	_, err := conn.Write(frames)
	testkit.Must(c.t, err)
	for _, req := range reqs {
		spec := api.Lookup(req.Key())
		var size int32
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			c.t.Fatalf("%s v%d as %s: got %v, want a response", spec.Name, req.GetVersion(), user, err)
		}
		frame := make([]byte, size)
		header := 4
		_, err := io.ReadFull(conn, frame)
		testkit.Must(c.t, err)
		if spec.FlexibleResponseHeader(req.GetVersion()) {
			header++
		}
		resp := req.ResponseKind()
		if err := resp.ReadFrom(frame[header:]); err != nil {
			c.t.Fatalf("%s v%d as %s: decoding %x: %v", spec.Name, req.GetVersion(), user, frame, err)
		}
		resps = append(resps, resp)
	}
	return resps
}

func (c *secured) ask(on api.Listeners, user string, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	return c.pipeline(on, user, req)[0]
}

// must sends a request to the gateway and expects exactly the given errors.
func (c *secured) must(user string, req kmsg.Request, want ...string) kmsg.Response {
	c.t.Helper()
	resp := c.ask(api.Broker, user, req)
	if got := errorsIn(resp); !slices.Equal(got, want) {
		c.t.Fatalf("%T as %s: got errors %v, want %v", req, user, got, want)
	}
	return resp
}

// names creates a topic for each prefix, and returns it with a group and a transactional id.
func (c *secured) names(prefixes ...string) []names {
	create := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: int32(timeout.Milliseconds())}
	for _, p := range prefixes {
		create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: p + ".topic", NumPartitions: 1, ReplicationFactor: 1})
	}
	var list []names
	for i, t := range c.must(superUser, create).(*kmsg.CreateTopicsResponse).Topics {
		list = append(list, names{topic: t.Topic, topicID: t.TopicID, group: prefixes[i] + ".group", transaction: prefixes[i] + ".txn"})
	}
	return list
}

// served returns the calls that the listeners advertise.
func (c *secured) served() []call {
	advertised := map[api.Listeners][]kmsg.ApiVersionsResponseApiKey{}
	for on := range c.addresses {
		advertised[on] = c.ask(on, superUser, new(kmsg.ApiVersionsRequest)).(*kmsg.ApiVersionsResponse).ApiKeys
	}
	return slices.DeleteFunc(calls(), func(x call) bool {
		return !slices.ContainsFunc(advertised[x.on], func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == x.Key })
	})
}
