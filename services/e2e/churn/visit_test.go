package churn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

const lastingTenant, lastingTopic, password = "lasting", "lasting", "secret"

type cluster struct {
	operator                    *kadm.Client
	adminAddress, tenantAddress string
}

func connect(t *testing.T, p *testkit.Playground) *cluster {
	gateway := p.Process("gateway-1")
	operator := kadm.NewClient(testkit.NewClient(t, kgo.SeedBrokers(p.Bootstrap...)))
	return &cluster{operator, gateway.Addresses["admin"], gateway.Addresses["kafka-tenants"]}
}

// round has an application visit the tenant that stays, and another a tenant of its own.
func (c *cluster) round(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	guest := application{c, lastingTenant, name, []string{name, lastingTopic}}
	owner := application{c, name, name, []string{name}}
	err := inOrder(ctx,
		guest.asOwner(guest.setUp), guest.work, guest.asOwner(guest.cleanUp),
		func(ctx context.Context) error { return c.createTenant(ctx, name) },
		owner.asOwner(owner.setUp), owner.work,
		func(ctx context.Context) error { return c.post(ctx, "/tenants/"+name+"/delete-with-topics") })
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

type step = func(context.Context) error

func inOrder(ctx context.Context, steps ...step) error {
	for i, s := range steps {
		if err := s(ctx); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

func (c *cluster) post(ctx context.Context, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.adminAddress+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return err
}

func (c *cluster) createTenant(ctx context.Context, name string) error {
	const limits = "produce.byte.rate=1073741824&fetch.byte.rate=1073741824&max.connections=1000"
	if err := c.post(ctx, "/tenants/"+name+"/create?super.users=User:admin&"+limits); err != nil {
		return err
	}
	return createUser(ctx, c.operator, "@"+name+"/admin")
}

func createUser(ctx context.Context, admin *kadm.Client, name string) error {
	created, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	return errors.Join(err, created.Error())
}

func (c *cluster) createLastingTopic(ctx context.Context) error {
	return application{cluster: c, tenant: lastingTenant}.asOwner(func(ctx context.Context, client *kgo.Client) error {
		configs := map[string]*string{"retention.ms": new("20000"), "remote.storage.enable": new("false")}
		_, err := kadm.NewClient(client).CreateTopic(ctx, 2, 2, configs, lastingTopic)
		return err
	})(ctx)
}

// application has one name for its topic, user, groups, transactions and clients.
type application struct {
	*cluster
	tenant, name string
	topics       []string
}

// as returns a step that uses a new client.
func (a application) as(user string, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) step {
	return func(ctx context.Context) error {
		login := scram.Auth{User: "@" + a.tenant + "/" + user, Pass: password}.AsSha256Mechanism()
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(a.tenantAddress), kgo.SASL(login), kgo.ClientID("client-"+a.name))...)
		if err != nil {
			return err
		}
		defer client.Close()
		return use(ctx, client)
	}
}

func (a application) asOwner(use func(context.Context, *kgo.Client) error) step {
	return a.as("admin", use)
}

func (a application) acls() *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + a.name).AllowHosts("*").Topics("*").Groups("*").TransactionalIDs("*").
		Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)
}

func (a application) setUp(ctx context.Context, client *kgo.Client) error {
	admin := kadm.NewClient(client)
	configs := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.ms": new("1")}
	_, topicErr := admin.CreateTopic(ctx, 2, 2, configs, a.name)
	_, aclErr := admin.CreateACLs(ctx, a.acls())
	return errors.Join(topicErr, aclErr, createUser(ctx, admin, a.name), a.changeSettings(ctx, client, kmsg.IncrementalAlterConfigOpSet))
}

// cleanUp removes what would not expire.
func (a application) cleanUp(ctx context.Context, client *kgo.Client) error {
	admin := kadm.NewClient(client)
	_, groupErr := admin.DeleteGroup(ctx, "share-"+a.name)
	_, aclErr := admin.DeleteACLs(ctx, a.acls())
	users, userErr := admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: a.name, Mechanism: kadm.ScramSha256}}, nil)
	_, topicErr := admin.DeleteTopic(ctx, a.name)
	return errors.Join(groupErr, aclErr, userErr, users.Error(), topicErr, a.changeSettings(ctx, client, kmsg.IncrementalAlterConfigOpDelete))
}

// changeSettings sets or deletes a quota and a group's config.
func (a application) changeSettings(ctx context.Context, client *kgo.Client, op kmsg.IncrementalAlterConfigOp) error {
	quotas, err := kadm.NewClient(client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &a.name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e8, Remove: op == kmsg.IncrementalAlterConfigOpDelete}},
	}})
	if err != nil {
		return err
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "share-" + a.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Op: op, Value: new("earliest")}},
	}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return errors.Join(quotas[0].Err, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (a application) work(ctx context.Context) error {
	return inOrder(ctx, a.producer(""), a.producer("commits-"), a.producer("aborts-"), a.consume)
}

// producer writes enough to close a segment with its successors. It is transactional unless its kind is empty.
func (a application) producer(kind string) step {
	options := []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if kind == "" {
		return a.as(a.name, a.write, options...)
	}
	return a.as(a.name, func(ctx context.Context, client *kgo.Client) error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := a.write(ctx, client); err != nil {
			return err
		}
		return client.EndTransaction(ctx, kind == "commits-")
	}, append(options, kgo.TransactionalID(kind+a.name))...)
}

func (a application) write(ctx context.Context, client *kgo.Client) error {
	records := []*kgo.Record{{Topic: a.name, Value: make([]byte, 600_000)}}
	for _, topic := range a.topics {
		records = append(records, &kgo.Record{Topic: topic, Partition: 1})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// consume reads in a group of each kind.
func (a application) consume(ctx context.Context) error {
	read := func(ctx context.Context, client *kgo.Client) error { return client.PollFetches(ctx).Err() }
	commit := func(ctx context.Context, client *kgo.Client) error {
		if err := read(ctx, client); err != nil {
			return err
		}
		return client.CommitUncommittedOffsets(ctx)
	}
	topics := kgo.ConsumeTopics(a.topics...)
	briefly := kgo.FetchMaxWait(300 * time.Millisecond)
	g, ctx := errgroup.WithContext(ctx)
	for _, consumer := range []step{
		a.as(a.name, commit, topics, briefly, kgo.ConsumerGroup("classic-"+a.name), kgo.Rack(a.name), kgo.FetchIsolationLevel(kgo.ReadCommitted())),
		a.as(a.name, commit, topics, briefly, kgo.ConsumerGroup("consumer-"+a.name), kgo.ServerSideBalancer()),
		a.as(a.name, read, topics, briefly, kgo.ShareGroup("share-"+a.name)),
	} {
		g.Go(func() error { return consumer(ctx) })
	}
	return g.Wait()
}
