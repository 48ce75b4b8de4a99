//go:build jvm

package jvm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestMirrorWithTheDocumentedRights gives the link's user the rights in the table of docs/tasks/mirroring.md, and no others.
func TestMirrorWithTheDocumentedRights(t *testing.T) {
	const password = "not-in-any-output" //nolint:gosec // Only the test's own broker accepts it.
	secured := testkit.FreeAddress(t)
	source := newKafka(t, installTools(t), "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.second.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;")
	source.addListener(t, "SASL_PLAINTEXT", secured, secured)
	source.start(t)
	m, p := startMirroring(t, source.bootstrap, 1, map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	})
	there := admin(t, m.source)
	here := admin(t, m.destination)
	for _, user := range []string{"mirror", "app"} {
		altered, err := there.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		m.check(errors.Join(err, altered.Error()))
	}
	allow := func(user string, on *kadm.ACLBuilder, operations ...kadm.ACLOperation) {
		created, err := there.CreateACLs(t.Context(), on.Allow("User:"+user).Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral))
		m.check(err)
		for _, c := range created {
			m.check(c.Err)
		}
	}
	allow("app", kadm.NewACLs().Topics("orders").TransactionalIDs("writer"), kadm.OpWrite)
	allow("mirror", kadm.NewACLs().Topics("orders"), kadm.OpRead, kadm.OpDescribeConfigs)
	allow("mirror", kadm.NewACLs().Groups("readers"), kadm.OpDescribe, kadm.OpDescribeConfigs)
	allow("mirror", kadm.NewACLs().Topics("__consumer_offsets"), kadm.OpRead)
	allow("mirror", kadm.NewACLs().Clusters(), kadm.OpDescribe, kadm.OpDescribeConfigs)
	_, err := there.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1234567}},
	}})
	m.check(err)
	m.create("orders", map[string]string{"retention.ms": "123456789"})
	produceAll(t, m.source, numbered("orders", 20, 10))
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "orders", At: 12, LeaderEpoch: -1})
	m.check(there.CommitAllOffsets(t.Context(), "readers", offsets))

	m.run("chancery configs set group readers consumer.session.timeout.ms=50000 -b " + m.source)
	m.create("unreadable", nil)
	allow("mirror", kadm.NewACLs().Topics("unreadable"), kadm.OpDescribe, kadm.OpDescribeConfigs)

	credentials := filepath.Join(p.Dir(), "credentials")
	m.check(os.MkdirAll(credentials, 0o700))
	m.check(os.WriteFile(filepath.Join(credentials, "old.properties"),
		[]byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=mirror\nsasl.password="+password+"\n"), 0o600))
	m.run("! chancery links create old --topics '.*' --credentials old --dry-run --source "+secured).
		says(`^unreadable .* lacks Read`, `^acl .* selects none$`, `^app$`).counts(1, `^feature`).says(`^feature .* lacks Alter on the cluster`)
	m.run("chancery links create old --topics orders --credentials old --acls '.*app' --quotas '.*' --source " + secured).says(`^orders +1 +20 `)
	m.run("chancery mirrors list --link old --wait && chancery mirrors verify").says(` equal$`)
	m.run("chancery configs get topic orders retention.ms -o json").says(`"123456789"`)
	wait.Until(t, "the offset and the quota", func() error {
		committed, err := here.FetchOffsets(t.Context(), "readers")
		quotas, err2 := here.DescribeClientQuotas(t.Context(), false, nil)
		if at, _ := committed.Lookup("orders", 0); at.At != 12 || len(quotas) != 1 || quotas[0].Values[0].Value != 1234567 {
			return fmt.Errorf("got %v and %v (%w); %s", committed, quotas, errors.Join(err, err2), m.shell.Run("chancery links describe old"))
		}
		return nil
	})
	m.run("until chancery configs get group readers consumer.session.timeout.ms -o json | grep 50000; do :; done")
	m.run("chancery links describe old").says(`\bapp\b`).never(password, `(?i)authoriz`)

	allow("mirror", kadm.NewACLs().Clusters(), kadm.OpAlter)
	allow("mirror", kadm.NewACLs().TransactionalIDs("writer"), kadm.OpDescribe, kadm.OpWrite)
	login := kgo.SASL(scram.Auth{User: "app", Pass: password}.AsSha512Mechanism())
	open := m.client(secured, login, kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	m.check(open.BeginTransaction())
	m.check(open.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("open")}).FirstErr())
	m.run("chancery mirrors promote --link old --execute").says(`^orders +old +promoted `, `fences 1 topic`)
	if err := m.client(secured, login, kgo.DisableIdempotentWrite()).ProduceSync(t.Context(), numbered("orders", 1, 1)...).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a write to the fenced source has got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
	m.awaitEqual("orders")
	m.run("chancery produce orders next && chancery consume orders --from 21").says(`^0 +22 .* next$`)
	m.run("chancery acls list").says(`User:app`).never(`User:mirror`, `(?i)deny`)
}
