package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// cases are subtests that share a cluster, each with a visitor of its own.
type cases map[string]func(*testing.T, *visitor)

func (all cases) run(t *testing.T, c *consoleServer) {
	for name, test := range all {
		t.Run(name, func(t *testing.T) { test(t, visit(t, c.url, nil)) })
	}
}

func numbered(n int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, kgo.StringRecord(fmt.Sprint("job-", i)))
	}
	return records
}

// rewind applies a reset of a new group from offset 1 to the start of a new topic, and returns the form for its undo.
func (c *consoleServer) rewind(v *visitor, name string, partitions int32) filled {
	c.topic(name, partitions)
	c.Shell().MustRun("seq 3 | chancery produce " + name + ":0")
	c.Commit(name, name, 1)
	preview := "/groups/" + name + "/reset?to=start&topics=" + name
	v.await(preview, "1 read again")
	return v.send(v.get(preview).form()).want(200, "Applied").form("undo", "")
}

func TestAnActionHitsWhatThePageShowed(t *testing.T) {
	slots.Parallel(t)
	c, _ := startForForms(t)
	cases{
		"Terminate spares the next transaction": func(t *testing.T, v *visitor) {
			c.topic("ledger", 1)
			producer := c.begin("ledger", "teller", "first", 0)
			opened := formCase{page: "/transactions", link: "/transactions/terminate?"}.open(v).form("confirm", "terminate")
			check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
			check(t, producer.BeginTransaction())
			check(t, producer.ProduceSync(t.Context(), kgo.StringRecord("second")).FirstErr())
			v.send(opened).want(409, "has ended", "!Terminated")
			check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		},
		"a queue's reset counts finished jobs and has no undo": func(t *testing.T, v *visitor) {
			c.topic("jobs", 1, numbered(100)...)
			testkit.StartShareGroupAt(t, c.Client, "workers", "jobs", 0)
			worker := c.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))
			var jobs []*kgo.Record
			for len(jobs) < 100 {
				fetches := worker.PollFetches(t.Context())
				check(t, fetches.Err())
				for _, job := range fetches.Records() {
					jobs = append(jobs, job)
					if job.Offset == 2 {
						job.Ack(kgo.AckRelease)
					} else {
						job.Ack(kgo.AckAccept)
					}
				}
			}
			check(t, worker.FlushAcks(t.Context()))
			worker.Close()
			v.await("/groups/workers", "Members 0 Lag in records 1 ")
			preview := v.get("/groups/workers/reset?to=-1h").want(200, "Records read again 99", "cannot be undone")
			applied := v.send(preview.form()).want(200, "Applied", "!Undo")
			v.send(applied.form("undo", "")).want(409, "Nothing was changed")
		},
		"Undo spares a group that has moved on": func(_ *testing.T, v *visitor) {
			undo := c.rewind(v, "moved", 1)
			c.Commit("moved", "moved", 3)
			v.send(undo).want(409, "has moved on", "2 read again", "!Restored")
		},
		"Undo spares a new topic": func(_ *testing.T, v *visitor) {
			undo := c.rewind(v, "again", 1)
			c.Shell().MustRun("chancery topics delete again && chancery topics create again && seq 3 | chancery produce again")
			v.send(undo).want(409, "created again", "!Restored")
		},
		"Undo creates no group": func(_ *testing.T, v *visitor) {
			undo := c.rewind(v, "gone", 1)
			c.Run("groups delete gone")
			v.send(undo).want(409, "was deleted", "!Restored")
		},
		"a return says which offsets it removes": func(_ *testing.T, v *visitor) {
			c.rewind(v, "wide", 2)
			v.get("/groups/wide/reset?back").want(200, "offset removed")
		},
		"an ACL on the cluster has no prefix": func(_ *testing.T, v *visitor) {
			v.post("/acls/edit", "permission", "allow", "principal", "bob", "resource", "cluster", "name", "team-", "pattern", "prefixed",
				"operation", "alter").want(400, "covers all of it")
		},
		"a setting is given once": func(_ *testing.T, v *visitor) {
			v.post("/new-topic", "name", "twice", "configs", "retention.ms=30d\nretention.ms=1h").want(400, "is twice")
		},
	}.run(t, c)
}

func TestFiguresSayWhatTheyCount(t *testing.T) {
	slots.Parallel(t)
	c := start(t, properties{"share.coordinator.state.topic.num.partitions": "1"})
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -1)
	minute := func(n int) time.Time { return day.Add(time.Duration(n) * time.Minute) }
	between := func(from, to string) string { return "/topics/late/records?" + form("from", from, "to", to) }
	c.topic("late", 1, lists.Map([]int{0, 1, 2, 30, 10, 11, 12}, func(n int) *kgo.Record { return &kgo.Record{Timestamp: minute(n)} })...)
	cases{
		"new partitions": func(t *testing.T, v *visitor) {
			c.topic("grown", 1, numbered(1)...)
			c.Commit("reader", "grown", 1)
			c.Run("configs set group queue share.auto.offset.reset=earliest")
			testkit.StartShareGroupAt(t, c.Client, "queue", "grown", 1)
			v.post("/topics/grown/grow", "total", "2").want(200)
			c.Shell().MustRun("seq 5 | chancery produce grown:1")
			v.await("/groups?q=reader", "5 not begun")
			v.get("/groups/reader").want(200, "Lag in records 0 Records not begun 5", "grown / 1 nobody not begun")
			v.get("/groups/queue").want(200, "Lag in records 5")
			v.get("/groups/queue/reset?to=end").want(200, "Records skipped 5")
			wantText(t, c.Shell().Run("chancery groups describe reader"), "not-begun", "(5)")
			wantText(t, c.Shell().Run("chancery diagnose --group reader"), "5 records in 1 partition")
		},
		"a subscribed topic without any offset": func(_ *testing.T, v *visitor) {
			c.topic("unread", 1, numbered(7)...)
			c.NewClient(kgo.ConsumerGroup("idler"), kgo.ConsumeTopics("unread"), kgo.DisableAutoCommit())
			v.await("/groups?q=idler", "7 not begun")
		},
		"the second of two transactions": func(t *testing.T, v *visitor) {
			c.topic("held", 1)
			first := c.begin("held", "first", "a", 0)
			c.begin("held", "second", "b", 0)
			began := time.Now()
			v.await("/transactions", "held / 0 first")
			check(t, first.EndTransaction(t.Context(), kgo.TryCommit))
			v.await("/transactions", "held / 0 second")
			least := time.Since(began).Seconds()
			if got, err := kafkaadmin.New(c.Client).OpenTransactions(t.Context(), 1, "held"); err != nil || got.Rows[0].AgeSeconds < least {
				t.Errorf("got %+v and %v, want an age of at least %.3f s", got, err, least)
			}
		},
		"the last page of a search": func(_ *testing.T, v *visitor) {
			c.topic("many", 1, numbered(318)...)
			page := v.get("/topics/many/records?q=job")
			for page.attribute(`rel="next" href`) != "" {
				page = v.get(page.attribute(`rel="next" href`))
			}
			page.want(200, "found on this page")
		},
		"timestamps out of order": func(_ *testing.T, v *visitor) {
			const link = "Search to the end of the log for these times"
			page := v.get(between(minute(9).Format(time.RFC3339), minute(13).Format(time.RFC3339))).want(200, "0 records found", link)
			for _, target := range page.links(link) {
				v.get(target).want(200, "3 records found")
			}
		},
		"the same time in From and To": func(_ *testing.T, v *visitor) {
			v.get(between(day.Format(time.DateOnly), day.Format(time.DateOnly))).want(200, "7 records found")
			exact := minute(1).Format("2006-01-02 15:04:05.000 UTC")
			v.get(between(exact, exact)).want(200, "1 record found")
		},
		"a feature that is off is no error": func(t *testing.T, v *visitor) {
			v.get("/recovery").want(200, "Recovery points are off")
			wantText(t, visit(t, "http://"+c.Admin, nil).get("/metrics").body, "!POLICY_VIOLATION")
		},
	}.run(t, c)
}

// signInAsNewTenant creates a tenant, and returns its first user's visitor.
func signInAsNewTenant(v *visitor, tenantsURL, name string) *visitor {
	_, rest, _ := strings.Cut(v.post("/tenants/new", "name", name, "user", "admin").want(200).text, "sasl.password=")
	password := strings.Fields(rest)[0]
	own := visit(v.t, tenantsURL, nil)
	own.post("/login?next=/users", "user", "@"+name+"/admin", "password", password).want(200, "Signed in")
	return own
}

func TestWhatAFormAcceptsHasAnEffect(t *testing.T) {
	slots.Parallel(t)
	c, tenantsURL := startForForms(t)
	c.Run("tenants create acme")
	cases{
		"a tenant's default quota": func(t *testing.T, v *visitor) {
			v.post("/quotas/edit", "user", "@acme/<default>", "key", "producer_byte_rate", "value", "1MB").want(200, "Set producer_byte_rate")
			wantText(t, c.Run("quotas list"), "user=@acme/ ", "!<default>")
		},
		"a denial for a super user": func(_ *testing.T, v *visitor) {
			own := signInAsNewTenant(v, tenantsURL, "denied")
			for by, user := range map[*visitor]string{v: "@denied/admin", own: "admin"} {
				by.get("/users").want(200, user+" super user")
				by.post("/acls/edit", "permission", "deny", "principal", user, "resource", "topic", "name", strings.TrimSuffix(user, "admin")+"orders",
					"pattern", "literal", "operation", "write").want(400, "no ACL applies to a super user")
			}
		},
		"names that are no user's": func(_ *testing.T, v *visitor) {
			for _, name := range []string{"*", "@acme/*", "@acme/", "@acme/User:x"} {
				v.post("/users/new", "name", name, "password", "p", "again", "p").want(400, "!Created")
			}
		},
		"a size without a unit": func(_ *testing.T, v *visitor) {
			v.post("/tenants/new", "name", "tiny", "user", "admin", "max.local.bytes", "100").want(400, "needs a unit")
			v.post("/tenants/acme/limits", "max.local.bytes", "100").want(400, "needs a unit")
			v.post("/quotas/edit", "user", "slow", "key", "producer_byte_rate", "value", "100").want(400, "needs a unit")
			v.post("/tenants/acme/limits", "max.local.bytes", "100GiB").want(200, "Changed max.local.bytes to 100GiB")
		},
		"spaces around a header's value": func(t *testing.T, v *visitor) {
			c.topic("headed", 1)
			v.post("/topics/headed/send", "value", "v", "headers", "source = web").want(200, "Sent")
			if got := v.exported("headed")[0].Headers; string(got[0].Value) != "web" {
				t.Errorf("got the headers %q, want source=web", got)
			}
		},
		"a new password": func(t *testing.T, v *visitor) {
			visit(t, tenantsURL, nil).get("/").want(200, "@tenant/user")
			own := signInAsNewTenant(v, tenantsURL, "renewed")
			own.post("/users/password?name=admin", "password", "another", "again", "another").want(200, "Changed the password")
		},
		"a deleted user's tokens": func(_ *testing.T, v *visitor) {
			v.post("/users/new", "name", "gone", "password", "p", "again", "p").want(200)
			v.post("/users/delete?name=gone", "confirm", "delete").want(200, "Deleted user", "!could not be listed")
		},
		"the heading of Stop sharing": func(_ *testing.T, v *visitor) {
			c.Shell().MustRun("chancery tenants create reader && chancery topics create @acme/prices && chancery tenants share @acme/prices --with reader")
			v.get("/tenants/reader/unshare?topic=@acme/prices").want(200, "@acme/prices", "!@@acme")
		},
		"settings that no node describes": func(t *testing.T, v *visitor) {
			v.get("/settings?all=on&q=internal.topics.pool").want(200, "Edit")
			wantText(t, v.get("/settings/edit?kind=cluster&key=balancer.interval.ms").form().fields.Encode()+"&", "!value=&")
			c.Shell().MustRun("chancery configs set cluster log.segment.bytes=2MiB && chancery configs set node 1 log.segment.bytes=3MiB")
			wantText(t, v.get("/settings?q=log.segment.bytes").body, "kind=cluster", "kind=node")
		},
		"a compacted topic cannot be emptied": func(_ *testing.T, v *visitor) {
			c.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
			v.get("/topics/compacted/settings").want(200, "Delete topic", "!Empty topic")
		},
	}.run(t, c)
}

func TestNoSentRecordBreaksAReader(t *testing.T) {
	slots.Parallel(t)
	address := testkit.FreeAddress(t)
	c := start(t, properties{"schema.registry.listeners": address})
	client, err := sr.NewClient(sr.URLs("http://" + address))
	check(t, err)
	for subject, field := range map[string]string{
		"users-value": `{"type":"string","logicalType":"uuid"}`, "shop.Order": `"int"`,
		"shifts-value": `{"type":"int","logicalType":"time-millis"}`,
	} {
		_, err := client.CreateSchema(t.Context(), subject, sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"uid","type":` + field + `}]}`})
		check(t, err)
	}
	c.Shell().MustRun(`set -e
chancery topics create users events shifts
chancery topics create checked -c confluent.value.schema.validation=true
chancery produce events --value-schema shop.Order '{"uid":1}'`)
	c.topic("plain", 1, kgo.StringRecord(`{"uid":2}`))
	v := visit(t, c.url, nil)
	v.post("/topics/users/send", "value", `{"uid":"123"}`, "value-format", "schema").want(422, "uid", "a uuid, such as")
	v.post("/topics/users/send", "value", `{"uid":"123e4567-e89b-12d3-a456-426614174000"}`, "value-format", "schema").want(200, "Sent")
	v.post("/topics/shifts/send", "value", `{"uid":86400000}`, "value-format", "schema").want(422, "uid")
	v.post("/topics/events/send", "value", `{"uid":2}`).want(409, "Nothing was sent", "newest records are")
	v.post("/topics/plain/records/0/0/resend", "to", "events").want(409, "Nothing was sent", "newest records are")
	v.post("/topics/checked/send", "value", "plain", "anyway", "").want(422, "INVALID_RECORD", "of the batch is refused")
}
