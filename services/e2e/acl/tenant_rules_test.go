package acl

import (
	"bytes"
	"crypto/pbkdf2"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// ruleTrial is one rule for the tenant acme, with a user, a topic and a group of its own.
type ruleTrial struct {
	t              *testing.T
	random         *rand.Rand
	operator, acme *secured
	prefix         string
	// author sends the rule to the listener on, and writes form before the name that decides whose rule it is.
	author *secured
	on     api.Listeners
	form   string

	user string
	names
}

// anyForm spells a further name of the rule in one of the three ways.
func (x *ruleTrial) anyForm(name string) string {
	return []string{"", "@acme/", x.prefix}[x.random.IntN(3)] + name
}

// chosenName is anyForm for a name that applications choose, in which an @ means nothing to a tenant.
func (x *ruleTrial) chosenName(name string) string {
	if x.author == x.acme {
		return strings.TrimPrefix(x.anyForm(name), "@acme/")
	}
	return x.anyForm(name)
}

func (x *ruleTrial) send(req kmsg.Request) kmsg.Response {
	x.t.Helper()
	resp := x.author.ask(x.on, superUser, req)
	if errs := errorsIn(resp); errs != nil {
		x.t.Fatalf("%+v: got %v, want it accepted", req, errs)
	}
	return resp
}

// ask sends a request on a new connection to the tenant's listener. The client id is the user's name.
func (x *ruleTrial) ask(login scram.Auth, key kmsg.Key) (kmsg.Response, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(x.acme.addresses[api.Broker]), kgo.SASL(login.AsSha512Mechanism()), kgo.ClientID(x.user),
		kgo.DisableClientMetrics())
	testkit.Must(x.t, err)
	defer client.Close()
	return client.SeedBrokers()[0].Request(x.t.Context(), latest(key).request(x.names))
}

func (x *ruleTrial) login() scram.Auth { return scram.Auth{User: "@acme/" + x.user, Pass: password} }

// wantAllowed waits, because a gateway learns a little later of what a controller's listener has accepted.
func (x *ruleTrial) wantAllowed(login scram.Auth, key kmsg.Key, want bool) {
	x.t.Helper()
	wait.Until(x.t, fmt.Sprintf("%s to be allowed: %t", key.Name(), want), func() error {
		resp, err := x.ask(login, key)
		if err == nil && slices.ContainsFunc(errorsIn(resp), isDenial) == want {
			return fmt.Errorf("got the errors %v", errorsIn(resp))
		}
		return err
	})
}

func passwordFor(user, password string) kmsg.Request {
	salted, _ := pbkdf2.Key(sha512.New, password, []byte("salt"), 4096, sha512.Size)
	return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: user, Mechanism: 2, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: salted},
	}}
}

func (x *ruleTrial) password() {
	resp := x.send(passwordFor(x.form+x.user, "new")).(*kmsg.AlterUserSCRAMCredentialsResponse)
	if got := resp.Results[0].User; got != x.form+x.user {
		x.t.Errorf("got the result for %q, want the name that was sent", got)
	}
	x.wantAllowed(scram.Auth{User: x.login().User, Pass: "new"}, kmsg.Produce, true)
}

// userOrAll names the user, or all users of the tenant.
func (x *ruleTrial) userOrAll() string { return x.form + []string{x.user, "*"}[x.random.IntN(2)] }

func (x *ruleTrial) rule(key kmsg.Key, allows bool, fields values) {
	fields["Principal"] = "User:" + x.userOrAll()
	x.wantAllowed(x.login(), key, !allows)
	x.send(latest(kmsg.CreateACLs).with(fields).request(x.names))
	x.wantAllowed(x.login(), key, allows)
	x.send(latest(kmsg.DeleteACLs).with(fields).request(x.names))
	x.wantAllowed(x.login(), key, !allows)
}

func (x *ruleTrial) denial() {
	x.rule(kmsg.Produce, false, values{"ResourceName": x.anyForm(x.topic), "Operation": acl.Write, "PermissionType": acl.Deny})
}

func (x *ruleTrial) grant() {
	x.rule(kmsg.DescribeGroups, true, values{"ResourceType": acl.Group, "ResourceName": x.chosenName(x.group)})
}

func (x *ruleTrial) quota() {
	type part = kmsg.AlterClientQuotasRequestEntryEntity
	clients := [][]part{nil, {{Type: "client-id"}}, {{Type: "client-id", Name: new(x.chosenName(x.user))}}}[x.random.IntN(3)]
	entity := append(clients, part{Type: "user", Name: new(x.userOrAll())})
	for _, isSet := range []bool{true, false} {
		resp := x.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: entity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1, Remove: !isSet}},
		}}}).(*kmsg.AlterClientQuotasResponse)
		for i, got := range resp.Entries[0].Entity {
			if !reflect.DeepEqual(part(got), entity[i]) {
				x.t.Errorf("got the result for another %s, want the one that was sent", got.Type)
			}
		}
		// A throttled client would wait for minutes, so it writes only once the gateway has the change.
		wait.For(x.t, "the tenant to see the change", func() bool {
			return len(x.acme.must(superUser, new(kmsg.DescribeClientQuotasRequest)).(*kmsg.DescribeClientQuotasResponse).Entries) > 0 == isSet
		})
		written, err := x.ask(x.login(), kmsg.Produce)
		testkit.Must(x.t, err)
		if got := written.(*kmsg.ProduceResponse).ThrottleMillis > 0; got != isSet {
			x.t.Fatalf("throttled: got %t, want %t", got, isSet)
		}
	}
}

func (x *ruleTrial) token() {
	create := &kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: new("User"), OwnerPrincipalName: new(x.form + x.user)}
	token := x.send(create).(*kmsg.CreateDelegationTokenResponse)
	x.wantAllowed(scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}, kmsg.Produce, true)
}

func (x *ruleTrial) superUser() {
	x.wantAllowed(x.login(), kmsg.DescribeGroups, false)
	if status, body := x.operator.changeTenant("acme/alter?super.users=User:" + superUser + "%3BUser:" + x.form + x.user); status != http.StatusOK {
		x.t.Fatalf("got %d %s, want it accepted", status, body)
	}
	x.wantAllowed(x.login(), kmsg.DescribeGroups, true)
}

func (x *ruleTrial) deadLetters() {
	a := x.acme
	alter := latest(kmsg.IncrementalAlterConfigs)
	dlq := a.names("dlq." + x.user)[0]
	group := latest(kmsg.ShareFetch).groupFor(x.names).group
	a.must(superUser, alter.with(values{"Name": "errors.deadletterqueue.group.enable", "Value": "true"}).request(dlq))
	written := x.form + group
	if x.author == a {
		written = x.chosenName(group)
	}
	x.send(alter.with(values{"ResourceType": 32, "ResourceName": written, "Name": configdef.DeadLetterTopicConfig, "Value": x.form + dlq.topic}).request(dlq))
	a.must(superUser, alter.with(values{"ResourceType": 32, "ResourceName": group, "Name": "share.auto.offset.reset", "Value": "earliest"}).request(dlq))
	a.populate(x.names)
	wait.For(x.t, "an acquired record", func() bool {
		fetch := latest(kmsg.ShareFetch).with(values{"MaxWaitMillis": 1000, "MinBytes": 1})
		return numbers(reflect.ValueOf(a.try(fetch, superUser, x.names)), "DeliveryCount") != nil
	})
	a.must(superUser, latest(kmsg.ShareAcknowledge).with(values{"GroupID": group, "AcknowledgeTypes": 3}).request(x.names))
	wait.For(x.t, "a dead letter", func() bool {
		return bytes.Contains(a.must(superUser, latest(kmsg.Fetch).request(dlq)).AppendTo(nil), []byte(group))
	})
}

// refusals are the rules that could not take effect.
func (x *ruleTrial) refusals() {
	foreign := values{"Principal": "User:" + x.form + x.user, "ResourceName": "@globex/orders"}
	for _, req := range []kmsg.Request{
		passwordFor("@acem/"+x.user, password),
		latest(kmsg.CreateACLs).with(values{"Principal": "User:@acem/" + x.user}).request(x.names),
		latest(kmsg.CreateACLs).with(foreign).request(x.names),
		latest(kmsg.AlterClientQuotas).with(values{"Type": "user", "Name": "@acem/x", "Key": "producer_byte_rate", "Value": 1}).request(x.names),
		&kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: new("User"), OwnerPrincipalName: new("@acem/x")},
	} {
		if got := errorsIn(x.author.ask(x.on, superUser, req)); !slices.Equal(got, []string{"INVALID_REQUEST"}) {
			x.t.Errorf("%+v: got %v, want INVALID_REQUEST", req, got)
		}
		if got := errorsIn(x.author.ask(x.on, "nobody", req)); !slices.ContainsFunc(got, isDenial) {
			x.t.Errorf("%+v without rights: got %v, want a denial", req, got)
		}
	}
}

func TestAcceptedRulesTakeEffect(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"nobody": nil})
	acme, prefix := c.tenant("acme")
	c.tenant("globex")
	kinds := []struct {
		name  string
		seeds uint64
		try   func(*ruleTrial)
	}{
		{"password", 1, (*ruleTrial).password}, {"denial", 3, (*ruleTrial).denial}, {"grant", 3, (*ruleTrial).grant},
		{"quota", 6, (*ruleTrial).quota}, {"token", 1, (*ruleTrial).token}, {"super user", 1, (*ruleTrial).superUser},
		{"dead letters", 1, (*ruleTrial).deadLetters}, {"refusals", 1, (*ruleTrial).refusals},
	}
	var seed uint64
	for _, x := range []ruleTrial{{author: c, on: api.Broker}, {author: c, on: api.Controller}, {author: acme, on: api.Broker}} {
		x.t = t
		x.operator = c
		x.acme = acme
		x.prefix = prefix
		for _, x.form = range []string{"@acme/", prefix} {
			for _, kind := range kinds {
				for range kind.seeds {
					seed++
					t.Logf("seed %d: %s for %s, sent to %s", seed, kind.name, x.form, x.author.addresses[x.on])
					x.random = rand.New(rand.NewPCG(seed, 0))
					x.user = fmt.Sprint("user", seed)
					x.names = acme.names(x.user)[0]
					acme.must(superUser, passwordFor(x.user, password))
					acme.must(superUser, latest(kmsg.CreateACLs).with(values{"Principal": "User:" + x.user, "Operation": acl.Write}).request(x.names))
					kind.try(&x)
				}
			}
		}
	}
	if got := c.report(superUser, string(report.LiteralNames), ""); bytes.Contains(got, []byte("stored")) || !bytes.Contains(got, []byte("rows")) {
		t.Errorf("got %s, want no name that is stored literally", got)
	}
	if got := acme.report(superUser, string(report.TenantDirectory), `"tenant_name":"globex",`); !bytes.Contains(got, []byte(`[{"inside":"acme"`)) {
		t.Errorf("a tenant asks for another: got %s, want only its own name", got)
	}
}
