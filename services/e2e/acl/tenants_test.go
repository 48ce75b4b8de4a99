package acl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// tenantNames have a listener each.
var tenantNames = []string{"acme", "globex"}

// changeTenant returns the status and the body of the admin port's answer.
func (c *secured) changeTenant(pathAndQuery string) (int, []byte) {
	resp, err := http.Post("http://"+c.Admin+"/tenants/"+pathAndQuery, "", nil)
	testkit.Must(c.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	testkit.Must(c.t, err)
	return resp.StatusCode, body
}

// createTenant returns the configs of a new tenant.
func (c *secured) createTenant(name, query string) map[string]string {
	_, body := c.changeTenant(name + "/create?" + query)
	var all []struct{ Configs map[string]string }
	if json.Unmarshal(body, &all) != nil {
		c.t.Fatalf("creating tenant %s: got %s, want the list of tenants", name, body)
	}
	return all[slices.Index(tenantNames, name)].Configs
}

// tenant creates a tenant, and returns the cluster as its clients see it, and its prefix.
func (c *secured) tenant(name string) (*secured, string) {
	in := &secured{t: c.t, addresses: map[api.Listeners]string{api.Broker: c.tenantAddresses[name]}, conns: map[string]net.Conn{}}
	return in, c.createTenant(name, "super.users=User:"+superUser+"&listeners="+name)["prefix"]
}

func (x call) with(fields values) call {
	x.fields = func(names) values { return fields }
	return x
}

// forOperator reports whether tenants are refused a call.
func (x call) forOperator() bool {
	return x.isOperatorsAPI() || x.is(kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs) && x.needs[0].on == acl.Cluster
}

func (x call) isOperatorsAPI() bool {
	return x.is(kmsg.AlterReplicaLogDirs, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.UpdateFeatures, kmsg.DescribeQuorum,
		kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController) || strings.Contains(x.Name, "ShareGroupState")
}

// tenantCalls are all calls that can share a connection, the deletions of topics last. They include those that a tenant is not offered.
func (c *secured) tenantCalls() []call {
	all := slices.DeleteFunc(c.served(), func(x call) bool { return x.is(kmsg.SASLHandshake, kmsg.SASLAuthenticate) })
	all = append(all, slices.DeleteFunc(calls(), func(x call) bool { return x.on != api.Broker || !x.isOperatorsAPI() })...)
	deletes := func(x call) bool { return x.is(kmsg.DeleteTopics) }
	return append(slices.DeleteFunc(slices.Clone(all), deletes), slices.DeleteFunc(all, func(x call) bool { return !deletes(x) })...)
}

// furnish creates one of everything, with names that begin with a word.
func (c *secured) furnish(word string) names {
	n := c.names(word)[0]
	c.populate(n)
	for key, fields := range map[kmsg.Key]values{
		kmsg.AlterUserSCRAMCredentials: {"Name": word},
		kmsg.AlterClientQuotas:         {"Type": "user", "Name": word, "Key": "producer_byte_rate", "Value": 1e9},
		kmsg.CreateACLs:                {"Principal": "User:" + word},
		kmsg.CreateDelegationToken:     {"OwnerPrincipalType": "User", "OwnerPrincipalName": word},
		kmsg.IncrementalAlterConfigs:   {"ResourceType": 32, "ResourceName": n.group, "Name": "share.record.lock.duration.ms"},
	} {
		c.must(superUser, latest(key).with(fields).request(n))
	}
	return n
}

var anyACL = values{
	"ResourceType": 1, "ResourcePatternType": 1, "Operation": 1, "PermissionType": 1, "ResourceName": nil, "Principal": nil, "Host": nil,
}

// listings returns the responses to all ways of asking for everything.
func (c *secured) listings() map[string][]byte {
	all := map[string][]byte{}
	for key, fields := range map[kmsg.Key]values{
		kmsg.Metadata: {"Topics": nil}, kmsg.DescribeTopicPartitions: {"Topics": nil}, kmsg.DescribeLogDirs: {"Topics": nil},
		kmsg.ListGroups: nil, kmsg.ListTransactions: nil, kmsg.ListConfigResources: nil, kmsg.DescribeACLs: anyACL,
		kmsg.DescribeUserSCRAMCredentials: {"Users": nil}, kmsg.DescribeDelegationToken: nil, kmsg.DescribeClientQuotas: {"Components": nil},
	} {
		for x := latest(key).with(fields); x.version >= x.Min; x.version-- {
			if x.version > 0 || !x.is(kmsg.ListConfigResources) {
				all[fmt.Sprintf("%s v%d", x.Name, x.version)] = c.must(superUser, x.request(names{})).AppendTo(nil)
			}
		}
	}
	return all
}

func (c *secured) clusterID() string {
	return *c.must(superUser, &kmsg.MetadataRequest{Version: 2}).(*kmsg.MetadataResponse).ClusterID
}

func (c *secured) lacks(what any, body []byte, secrets ...string) {
	c.t.Helper()
	for _, secret := range secrets {
		if bytes.Contains(body, []byte(secret)) {
			c.t.Errorf("%v: got %.300q, want nothing of %q", what, body, secret)
		}
	}
}

// Two tenants and the operator use the same names. Each API and version must answer all three alike, although each call comes after
// the same call of the others.
func TestTenantsAreAloneInEveryAPIInCI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, prefixA := c.tenant("acme")
	b, prefixB := c.tenant("globex")
	c.furnish("private") // first, so that it takes the producer id 0 that requests default to
	nc := c.furnish("same")
	na := a.furnish("same")
	nb := b.furnish("same")
	private := b.furnish("private")
	c.share(b.furnish("private.shared"), "borrowed")
	logDir := func(in *secured) kmsg.DescribeLogDirsResponseDir {
		return in.must(superUser, &kmsg.DescribeLogDirsRequest{Version: 4}).(*kmsg.DescribeLogDirsResponse).Dirs[0]
	}
	if got := logDir(a); got.TotalBytes != -1 || got.UsableBytes != -1 {
		t.Errorf("got %d of %d bytes usable, want both unknown", got.UsableBytes, got.TotalBytes)
	}
	secrets := []string{
		prefixA, prefixB, "private", "globex", "GLOBEX", "__consumer_offsets", c.clusterID(), b.clusterID(), logDir(c).Dir,
		string(nc.topicID[:]), string(nb.topicID[:]), string(private.topicID[:]),
	}
	for what, body := range a.listings() {
		c.lacks(what, body, secrets...)
		if !bytes.Contains(body, []byte("same")) {
			t.Errorf("%s: got %q, want the tenant's own names", what, body)
		}
	}
	for i, x := range a.tenantCalls() {
		try := func(in *secured, n names) kmsg.Response {
			if x.is(kmsg.JoinGroup) {
				n.group += fmt.Sprint(i) // a second member would wait for the first
			}
			if x.is(kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit) && x.fields == nil {
				n.transaction += fmt.Sprint(i) // ending an open transaction takes time
				id := in.must(superUser, latest(kmsg.InitProducerID).request(n)).(*kmsg.InitProducerIDResponse).ProducerID
				return in.try(x.with(values{"ProducerID": id, "ProducerEpoch": 0}), superUser, n)
			}
			if x.is(kmsg.ShareAcknowledge) { // the result of acknowledging depends on whether the partition has loaded yet
				return in.try(x.with(values{"Topics": nil}), superUser, n)
			}
			return in.try(x, superUser, n)
		}
		want := []string{"CLUSTER_AUTHORIZATION_FAILED"}
		resp := try(a, na)
		if !x.forOperator() {
			want = errorsIn(try(c, nc))
		}
		if gotA, gotB := errorsIn(resp), errorsIn(try(b, nb)); !slices.Equal(gotA, want) || !slices.Equal(gotB, want) {
			t.Errorf("%s: the tenants got errors %v and %v, want %v", x, gotA, gotB, want)
		}
		c.lacks(x, resp.AppendTo(nil), secrets...)
	}
}

// TestTenantsAreAloneInEveryAPIInCI shows that the operator's APIs are those that a tenant is always denied.
func TestATenantIsOfferedAllButTheOperatorsAPIs(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, _ := c.tenant("acme")
	keys := func(calls []call) (names []string) {
		for _, x := range calls {
			names = append(names, x.Name)
		}
		return slices.Compact(slices.Sorted(slices.Values(names)))
	}
	want := keys(slices.DeleteFunc(c.served(), func(x call) bool { return x.on != api.Broker || x.isOperatorsAPI() }))
	if got := keys(a.served()); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTenantCannotReachAnotherByStoredNameOrIDInCI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, _ := c.tenant("acme")
	b, prefix := c.tenant("globex")
	n := b.furnish("private")
	state := func() (all []any) {
		for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.OffsetFetch, kmsg.DescribeTransactions, kmsg.DescribeConfigs, kmsg.Metadata, kmsg.ConsumerGroupDescribe} {
			all = append(all, b.try(latest(key), superUser, n).AppendTo(nil))
		}
		return append(all, b.must(superUser, latest(kmsg.DescribeACLs).with(anyACL).request(n)).AppendTo(nil))
	}
	before := state()
	for _, x := range a.tenantCalls() {
		if x.is(kmsg.JoinGroup) && x.version > x.Min || x.is(kmsg.Metadata) && x.version < 4 {
			continue // these would wait for a rebalance, or create topics in the background
		}
		foreign := names{prefix + n.topic, prefix + n.group, prefix + n.transaction, n.topicID}
		got := errorsIn(a.try(x, superUser, foreign))
		want := errorsIn(a.try(x, superUser, names{"none", "none", "none", [16]byte{9}}))
		if !slices.Equal(got, want) && !x.is(kmsg.AlterUserSCRAMCredentials) {
			t.Errorf("%s: got errors %v, want %v as for names that do not exist", x, got, want)
		}
	}
	a.must(superUser, latest(kmsg.DeleteACLs).with(anyACL).request(n))
	c.must(superUser, latest(kmsg.DeleteACLs).with(anyACL).request(n))
	owner := values{"OwnerPrincipalType": "User:" + prefix, "OwnerPrincipalName": "x"}
	a.must(superUser, latest(kmsg.CreateDelegationToken).with(owner).request(n), "INVALID_PRINCIPAL_TYPE")
	a.must(superUser, &kmsg.HeartbeatRequest{Group: strings.Repeat("g", 1<<15-1)}, "INVALID_REQUEST")

	fetch := func(id, epoch int32) kmsg.Request {
		return latest(kmsg.Fetch).with(values{"SessionID": id, "SessionEpoch": epoch}).request(n)
	}
	session := b.must(superUser, fetch(0, 0)).(*kmsg.FetchResponse).SessionID
	a.must(superUser, fetch(session, 1), "FETCH_SESSION_ID_NOT_FOUND")
	a.must(superUser, fetch(session, -1), "UNKNOWN_TOPIC_ID")
	b.must(superUser, fetch(session, 1))
	if after := state(); !reflect.DeepEqual(after, before) {
		t.Errorf("the other tenant's state is %q, want %q", after, before)
	}
}

func TestTenantHasItsOwnACLs(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"alice": nil})
	a, _ := c.tenant("acme")
	b, _ := c.tenant("globex")
	places := []*secured{a, b, c}
	for _, in := range places {
		in.names("same")
	}
	n := names{topic: "same.topic"}
	for i, granting := range places {
		for _, grant := range []values{{"Principal": "User:alice"}, {"Principal": "User:*", "ResourceName": "*"}} {
			granting.must(superUser, latest(kmsg.CreateACLs).with(grant).request(n))
			for j, in := range places {
				if got := errorsIn(in.try(latest(kmsg.ListOffsets), "alice", n)); (got == nil) != (i == j) {
					t.Errorf("ACL %v in place %d: got errors %v in place %d, want a denial everywhere else", grant, i, got, j)
				}
			}
			granting.must(superUser, latest(kmsg.DeleteACLs).with(grant).request(n))
		}
	}
}

func TestTenantHasItsOwnDefaultQuotas(t *testing.T) {
	slots.Parallel(t)
	for _, entity := range []string{"user", "client-id"} {
		c := start(t, nil)
		a, _ := c.tenant("acme")
		b, _ := c.tenant("globex")
		fields := values{"Type": entity, "EntityType": entity, "MatchType": 1, "Name": nil, "Key": "producer_byte_rate", "Value": 1}
		a.must(superUser, latest(kmsg.AlterClientQuotas).with(fields).request(names{}))
		for _, in := range []*secured{a, b, c} {
			found := in.must(superUser, latest(kmsg.DescribeClientQuotas).with(fields).request(names{})).(*kmsg.DescribeClientQuotasResponse).Entries
			listed := len(found) == 1 && found[0].Entity[0].Name == nil
			throttled := in.must(superUser, latest(kmsg.Produce).request(in.names("same")[0])).(*kmsg.ProduceResponse).ThrottleMillis > 0
			if want := in == a; listed != want || throttled != want {
				t.Errorf("default %s of one tenant: listed %v and throttled %v, want %v", entity, listed, throttled, want)
			}
		}
	}
}

func TestTenantLimitsAndDeletion(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, prefix := c.tenant("acme")
	n := a.furnish("gone")
	change := func(what string, want int) {
		t.Helper()
		if got, body := c.changeTenant(what); got != want {
			t.Fatalf("%s: got %d %s, want %d", what, got, body, want)
		}
	}
	for _, bad := range []string{
		"acme/create", "Bad/create", "other/alter", "other/create?listeners=acme", "acme/alter?prefix=", "acme/alter?max.topics=0",
		"acme/alter?max.topic=1", "acme/alter?principals=alice", "acme/alter?action=delete", "acme/delete",
	} {
		change(bad, http.StatusBadRequest)
	}
	create := func(names ...string) kmsg.Request {
		q := &kmsg.CreateTopicsRequest{Version: 7}
		for _, name := range names {
			q.Topics = append(q.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
		}
		return q
	}
	for _, name := range []string{"", ".", strings.Repeat("x", 241)} {
		a.must(superUser, create(name), "INVALID_TOPIC_EXCEPTION")
	}
	change("acme/alter?max.topics=2&max.partitions=3", http.StatusOK)
	a.must(superUser, create(strings.Repeat("x", 240), "third"), "POLICY_VIOLATION")
	c.Stop()
	c.Start()
	clear(a.conns)
	clear(c.conns)
	c.awaitCoordinators()
	a.must(superUser, create("third"), "POLICY_VIOLATION")
	a.must(superUser, latest(kmsg.CreatePartitions).with(values{"Count": 3}).request(n), "POLICY_VIOLATION")
	a.must(superUser, latest(kmsg.CreatePartitions).request(n))
	a.must(superUser, latest(kmsg.DeleteTopics).request(n))
	a.must(superUser, create("third"))

	change("other/create", http.StatusOK)
	change("acme/delete-with-topics", http.StatusOK)
	for _, key := range []kmsg.Key{kmsg.ListGroups, kmsg.ListTransactions} {
		wait.For(t, key.Name()+" to lack the tenant", func() bool {
			return !bytes.Contains(c.must(superUser, latest(key).request(names{})).AppendTo(nil), []byte(prefix))
		})
	}
	for what, body := range c.listings() {
		if !strings.HasPrefix(what, "DescribeLogDirs") {
			c.lacks(what, body, prefix)
		}
	}
	c.must(superUser, create(prefix+"orphan"), "INVALID_TOPIC_EXCEPTION")
	for _, conn := range a.conns {
		conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, new(kmsg.MetadataRequest), 0))
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("a client of the deleted tenant got %q, want a closed connection", got)
		}
	}
}
