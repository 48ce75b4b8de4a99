package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// linkSource is a second cluster in the data of 1.1 and later releases. Its node is in a pool, and the first cluster copies its tenants.
type linkSource struct {
	dir string
	// operator is the address without a login, and link the one with it.
	operator, link string
	keyStore       string
}

// newLinkSource also writes the link's credentials again, because certificates expire.
func newLinkSource(t *testing.T, dir string) linkSource {
	const login = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=link\nsasl.password=secret\nssl.ca.location="
	ca := pki.New(t)
	credentials := filepath.Join(dir, "credentials")
	testkit.Must(t, os.MkdirAll(credentials, 0o700))
	pki.Write(t, filepath.Join(credentials, "east.properties"), []byte(login+ca.File+"\n"))
	return linkSource{filepath.Join(dir, "source"), testkit.FreeAddress(t), testkit.FreeAddress(t), ca.Issue("source").File}
}

func (s linkSource) properties() map[string]string {
	return map[string]string{
		"listeners": fmt.Sprintf("PLAINTEXT://%s,SASL_SSL://%s", s.operator, s.link), "sasl.enabled.mechanisms": "SCRAM-SHA-512",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS;User:link",
		"ssl.keystore.location": s.keyStore,
		"node.pool":             "gold", "log.retention.ms": "-1", "offsets.retention.minutes": "52560000", "offsets.topic.num.partitions": "2",
	}
}

// writeDataSince11 adds a topic that has been compacted in the store, a tenant in a pool, and a link that copies this tenant.
func writeDataSince11(t *testing.T, l storedListeners, source linkSource) {
	c := testkit.Connect(t, []string{l.operator})
	table := c.CreateTable("customers", 1, testkit.RemoteCompaction, []string{"delete.retention.ms=200"})
	c.Must(table.Commit("ann=1", "bob=2", "eve=3"))
	c.Must(table.Abort())
	c.Must(table.Commit("ann=4", "eve"))
	table.AwaitPurged()

	testkit.NewShell(t, source.operator).MustRun(`chancery configs set cluster internal.topics.pool=gold &&
		chancery tenants create hooli storage.pool=gold gateway.pool=gold && chancery topics create @hooli/mail && chancery produce @hooli/mail one &&
		echo secret | chancery users set link && echo secret | chancery users set @hooli/gavin`)
	c.Runf("links create east --source %s --credentials east --tenants '.*'", source.link)
	c.Run("mirrors list --link east --wait")
}

func checkDataSince11(t *testing.T, l storedListeners, dir string) {
	c := testkit.Connect(t, []string{l.operator}, kgo.MetadataMinAge(testkit.QuickMetadata))
	c.AwaitTiered("customers")
	c.Produce("customers", kgo.KeyStringRecord("bob", "5"))
	new(testkit.Table).In(c, "customers").AwaitRound()
	// The table's own key, which counts the transactions, lies between.
	if got, want := c.ReadCommitted("customers"), []string{"4", "2", "5"}; !slices.Equal(got, want) {
		t.Errorf("customers has %q, want %q", got, want)
	}

	standby := testkit.NewShell(t, l.operator)
	awaitOutput(t, standby, "consume @hooli/mail -o value", `^one\n$`)
	awaitOutput(t, standby, "users list -o name", `-gavin\n`)

	source := newLinkSource(t, dir)
	testkit.StartAll(t, testkit.AllOptions{Dir: source.dir, Properties: source.properties()})
	primary := testkit.NewShell(t, source.operator)
	awaitOutput(t, primary, "pools list", `(?m)^gold +1/1 +1/1 .* yes +1 `)
	awaitOutput(t, primary, "tenants describe hooli", `storage.pool +gold\ngateway.pool +gold`)
	primary.MustRun("chancery produce @hooli/mail two && echo secret | chancery users set @hooli/richard")
	standby.MustRun("chancery links alter east --source " + source.link)
	awaitOutput(t, standby, "consume @hooli/mail -o value", `^one\ntwo\n$`)
	awaitOutput(t, standby, "users list -o name", `-richard\n`)
}

func awaitOutput(t *testing.T, shell *testkit.Shell, line, want string) {
	t.Helper()
	wait.Until(t, line, func() error {
		if got := shell.Run("chancery " + line); !regexp.MustCompile(want).MatchString(got) {
			return fmt.Errorf("got %q, want a match of %q", got, want)
		}
		return nil
	})
}
