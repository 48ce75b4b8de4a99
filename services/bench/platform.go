package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"golang.org/x/sync/errgroup"
)

// A platform has many small applications. Each is a tenant with a topic, an idempotent producer and a consumer group.

const (
	waitingAppsWork = "1,000 applications that only wait"
	manyAppsWork    = "1,000 applications, 500 records a second"
	fewAppsWork     = "10 of 1,000 applications, 500 records a second"
	tenAppsWork     = "10 applications without tenants, 500 records a second"

	settleTime      = 6 * time.Second
	platformTenants = 1000
	// startingApps start at the same time.
	startingApps = 16
)

func platformWorks() []work {
	return []work{
		{name: waitingAppsWork, run: platformLoad{apps: platformTenants}.run, warmUp: settleTime, countsNodeFetches: true},
		{name: manyAppsWork, run: platformLoad{apps: platformTenants, perSecond: 500}.run, warmUp: settleTime},
		{name: fewAppsWork, run: platformLoad{apps: 10, perSecond: 500}.run, warmUp: settleTime},
	}
}

func tenApps() work {
	return work{name: tenAppsWork, run: platformLoad{apps: 10, perSecond: 500}.run, warmUp: settleTime}
}

// appName names an application's tenant, user, password and topic.
func appName(app int) string { return fmt.Sprint("app", app) }

func appLogin(app int) sasl.Mechanism {
	return plain.Auth{User: appName(app), Pass: appName(app)}.AsMechanism()
}

func platformSettings() []string {
	users := make([]string, platformTenants)
	for app := range users {
		users[app] = fmt.Sprintf("user_%[1]s=%[1]q", appName(app))
	}
	return []string{
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"tenant.listener.names=PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " + strings.Join(users, " ") + ";",
	}
}

func (c *deployment) createPlatformTenants(ctx context.Context) error {
	for app := range platformTenants {
		url := fmt.Sprintf("http://%s/tenants/%[2]s/create?principals=User:%[2]s&super.users=User:%[2]s", c.admins["gateway-1"], appName(app))
		if err := post(ctx, url); err != nil {
			return err
		}
	}
	c.login = appLogin(0)
	return nil
}

func post(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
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
		return fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return err
}

// platformLoad sends one record of 1 KiB at a time. Without a rate, its requests are the empty fetches.
type platformLoad struct{ apps, perSecond int }

// fetchCounter counts nothing until it has a tally.
type fetchCounter struct{ to atomic.Pointer[tally] }

func (c *fetchCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if t := c.to.Load(); t != nil && key == kmsg.Fetch.Int16() {
		t.request(e2e.DurationE2E())
	}
}

func (l platformLoad) run(ctx context.Context, to target, t *tally) error {
	running, ctx := errgroup.WithContext(ctx)
	clients := make([]*kgo.Client, l.apps)
	fetches := new(fetchCounter)
	starting := make(chan struct{}, startingApps)
	takeSlot := func() {
		select {
		case starting <- struct{}{}:
		case <-ctx.Done():
		}
	}
	for app := 0; app < l.apps && ctx.Err() == nil; app++ {
		takeSlot()
		running.Go(func() (err error) {
			clients[app], err = newApp(to, app, fetches)
			if err != nil {
				return err
			}
			defer clients[app].Close()
			return runApp(ctx, clients[app], app, t, starting)
		})
	}
	for range startingApps {
		takeSlot()
	}
	if l.perSecond == 0 {
		fetches.to.Store(t)
	} else if ctx.Err() == nil {
		running.Go(func() error { return l.send(ctx, clients) })
	}
	return running.Wait()
}

func newApp(to target, app int, hook kgo.Hook) (*kgo.Client, error) {
	if to.login != nil {
		to.login = appLogin(app)
	}
	const javaFetchWait = 500 * time.Millisecond
	return kgo.NewClient(to.options(
		kgo.DefaultProduceTopic(appName(app)), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(200*time.Millisecond), kgo.UnknownTopicRetries(50),
		kgo.ConsumerGroup(appName(app)), kgo.FetchMaxWait(javaFetchWait), kgo.WithHooks(hook))...)
}

// runApp frees a slot once the application has read a record of its own.
func runApp(ctx context.Context, client *kgo.Client, app int, t *tally, starting <-chan struct{}) error {
	began := time.Now()
	if err := ensurePartitions(ctx, target{client: client}, appName(app), 3, nil); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, timedRecord()).FirstErr(); err != nil {
		return err
	}
	client.AddConsumeTopics(appName(app))
	for started := false; ; {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return err
		}
		for r := range fetched.RecordsAll() {
			sent := time.Unix(0, int64(binary.BigEndian.Uint64(r.Key)))
			switch {
			case sent.Before(began):
			case started:
				t.record(len(r.Value), time.Since(sent))
			default:
				started = true
				<-starting
			}
		}
	}
}

func timedRecord() *kgo.Record {
	return &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())), Value: make([]byte, 1<<10)}
}

func (l platformLoad) send(ctx context.Context, clients []*kgo.Client) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for due := time.Now(); pause(ctx, time.Until(due), nil) == nil; {
		due = due.Add(time.Duration(rand.ExpFloat64() * float64(time.Second) / float64(l.perSecond)))
		clients[rand.IntN(len(clients))].Produce(ctx, timedRecord(), func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
	return context.Cause(ctx)
}

// nodeFetchesPerSecond watches a running load for a time.
func (c *deployment) nodeFetchesPerSecond(ctx context.Context, d time.Duration) (float64, error) {
	const metric = `chancery_storage_fetch_requests_total{from="consumer"}`
	before, firstErr := c.metricOf(ctx, "storage-1", metric)
	began := time.Now()
	pauseErr := pause(ctx, d, nil)
	after, err := c.metricOf(ctx, "storage-1", metric)
	return (after - before) / time.Since(began).Seconds(), errors.Join(firstErr, pauseErr, err)
}
