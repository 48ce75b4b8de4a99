package cli_test

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startTwoWaysIn returns a shell of the operator, and the address of tenant acme, whose anonymous clients are super users. The shell
// has that address in $ACME, its own in $OPEN, and in $SHARED that of a listener with logins.
func startTwoWaysIn(t *testing.T) (*testkit.All, *testkit.Shell, string) {
	open := testkit.FreeAddress(t)
	acme := testkit.FreeAddress(t)
	shared := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s,SHARED://%s", open, acme, shared),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,SHARED:SASL_PLAINTEXT",
		"tenant.listener.names":          "ACME,SHARED", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
	})
	all := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, open)
	shell.Env = append(shell.Env, "OPEN="+open, "ACME="+acme, "SHARED="+shared)
	shell.MustRun(`set -e
chancery tenants create acme listeners=ACME 'super.users=User:ANONYMOUS;User:admin'
echo secret > password
for user in admin shop; do
  chancery users set $user -b $ACME < password
  printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 sasl.username=@acme/$user sasl.password=secret > $user
done`)
	return all, shell, acme
}

// answers sends a request on a new connection, which stays open.
func answers(t *testing.T, address, clientID string, req kmsg.Request) bool {
	conn, err := net.Dial("tcp", address)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, 1))
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}

func wantOutput(t *testing.T, shell *testkit.Shell, line, pattern string) {
	t.Helper()
	if got := shell.Run(line); !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("%s: got\n%s\nwant %s", line, got, pattern)
	}
}

func TestAClientThatIsTooOldIsNamed(t *testing.T) {
	t.Parallel()
	all, shell, acme := startTwoWaysIn(t)
	for spec := range api.On(api.Broker) {
		req := kmsg.RequestForKey(spec.Key)
		req.SetVersion(0)
		if spec.Min > 0 && answers(t, acme, "telegraf", req) {
			t.Errorf("version 0 of %s is served", spec.Name)
		}
	}
	wait.For(t, "the log to name the client", func() bool {
		return regexp.MustCompile(`too old: version 0 of Fetch is not supported.*client_id=telegraf`).MatchString(all.Log())
	})
	wantOutput(t, shell, "chancery diagnose", `(?s)too old.*"telegraf" of "User:@acme/ANONYMOUS" from 127.0.0.1: version 0 of`)
	wantOutput(t, shell, "chancery diagnose -b $ACME", `(?s)too old.*"telegraf" of "User:ANONYMOUS"`)
	if got := shell.Run("chancery diagnose -b $SHARED --command-config shop"); strings.Contains(got, "telegraf") {
		t.Errorf("a user without Describe on the cluster got %s, want no other user's client", got)
	}
}

func TestASuperUserFindsWhatHasUsedUpTheConnections(t *testing.T) {
	t.Parallel()
	_, shell, acme := startTwoWaysIn(t)
	shell.MustRun("chancery tenants alter acme max.connections=3")
	leaked := 0
	wait.For(t, "the leak to fill the limit", func() bool {
		if answers(t, acme, "leaky", &kmsg.MetadataRequest{}) {
			leaked++
		}
		return leaked == 3
	})
	if answers(t, acme, "leaky", &kmsg.MetadataRequest{}) {
		t.Error("a super user's application is admitted beyond the limit")
	}
	for _, login := range []string{"-b $ACME", "-b $ACME -X client.id=mine", "-b $SHARED --command-config admin -X client.id=mine"} {
		wantOutput(t, shell, "chancery clients list --by connections "+login, `^CLIENT .*\nleaky +User:ANONYMOUS +127.0.0.1 +3 `)
	}
	wantOutput(t, shell, "chancery topics list -b $SHARED --command-config shop", `login has succeeded.*\s+.*max.connections`)
	posers := 0
	greeting := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "chancery-cli", ClientSoftwareVersion: "1"}
	for posers < 100 && answers(t, acme, "poser", greeting) {
		posers++
	}
	if posers == 0 || posers > 16 {
		t.Errorf("got %d connections beyond the limit, want up to 16", posers)
	}
}

// Java's clients number their ids, so each one that leaks is a client of its own with few connections.
func TestClientsOfOneApplicationAreListedTogether(t *testing.T) {
	t.Parallel()
	_, shell, acme := startTwoWaysIn(t)
	operator := strings.TrimSpace(shell.Run("echo $OPEN"))
	for range 2 {
		answers(t, operator, "busy", &kmsg.MetadataRequest{})
	}
	for i := range 20 {
		answers(t, acme, fmt.Sprint("producer-", i), &kmsg.MetadataRequest{})
	}
	wantOutput(t, shell, "chancery clients list --by connections -n 0", `^CLIENT .*\nproducer-\d+ +User:@acme/ANONYMOUS `)
}

func TestATenantLearnsWhyItsListenerLacksAnAPI(t *testing.T) {
	t.Parallel()
	_, shell, _ := startTwoWaysIn(t)
	for _, line := range []string{"nodes quorum", "nodes unregister 7", "nodes remove-controller 1"} {
		wantOutput(t, shell, "chancery "+line+" -b $ACME", `only for the operator`)
	}
}
