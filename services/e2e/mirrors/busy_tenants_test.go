package mirrors

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// busyTenant is what a tenant has in the cluster that serves it.
type busyTenant struct {
	name   string
	prefix string
	// topics has each topic's values, and groups each group's offsets by topic.
	topics map[string][]string
	groups map[string]map[string]int64
}

// work makes one random change of a tenant, in the cluster and in the model.
func (b *busyTenant) work(c *platform, random *rand.Rand) {
	c.t.Helper()
	ctx := wait.Context(c.t)
	topic := b.prefix + "topic-" + strconv.Itoa(random.IntN(2))
	group := b.prefix + "group-" + strconv.Itoa(random.IntN(2))
	values, exists := b.topics[topic]
	switch n := random.IntN(10); {
	case !exists:
		c.CreateTopic(topic, 1, -1)
		b.topics[topic] = nil
	case n < 2:
		_, err := c.AdminClient.DeleteTopic(ctx, topic)
		must(c.t, err)
		c.Client.PurgeTopicsFromClient(topic)
		delete(b.topics, topic)
		for _, offsets := range b.groups {
			delete(offsets, topic)
		}
	case n < 3 && b.groups[group] != nil:
		if _, err := c.AdminClient.DeleteGroup(ctx, group); !errors.Is(err, kerr.GroupIDNotFound) {
			must(c.t, err)
		}
		delete(b.groups, group)
	case n < 6:
		c.Commit(group, topic, int64(len(values)))
		if b.groups[group] == nil {
			b.groups[group] = map[string]int64{}
		}
		b.groups[group][topic] = int64(len(values))
	default:
		value := strconv.Itoa(random.Int())
		c.write(topic, 0, value)
		b.topics[topic] = append(values, value)
	}
}

// awaitOffsets waits until a cluster has exactly the offsets of the models.
func awaitOffsets(c *platform, tenants []*busyTenant) {
	c.t.Helper()
	want := map[string]int64{}
	for _, b := range tenants {
		for group, offsets := range b.groups {
			for topic, offset := range offsets {
				want[group+" "+topic] = offset
			}
		}
	}
	wait.Until(c.t, "the groups' offsets in "+c.name, func() error {
		groups, err := c.AdminClient.ListGroups(wait.Context(c.t))
		got := map[string]int64{}
		for group, fetched := range c.AdminClient.FetchManyOffsets(wait.Context(c.t), groups.Groups()...) {
			err = errors.Join(err, fetched.Err)
			fetched.Fetched.Each(func(o kadm.OffsetResponse) {
				owner := lists.Filter(tenants, func(b *busyTenant) bool { return strings.HasPrefix(group, b.prefix) })[0]
				if _, exists := owner.topics[o.Topic]; exists { // A deleted copy keeps its offsets while it is there.
					got[group+" "+o.Topic] = o.At
				}
			})
		}
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("got %v, want %v", got, want)
		}
		return err
	})
}

// wantModels wants a cluster that serves the tenants to have what their models have, and nothing else.
func wantModels(c *platform, tenants []*busyTenant) {
	c.t.Helper()
	var want []string
	for _, b := range tenants {
		for topic, values := range b.topics {
			want = append(want, topic)
			c.wantValues(topic, values...)
		}
	}
	slices.Sort(want)
	got := lists.Filter(strings.Fields(c.Run("topics list -o name")), func(name string) bool { return tenant.PrefixOf(name) != "" })
	slices.Sort(got)
	if !slices.Equal(got, want) {
		c.t.Errorf("%s has the topics %v, want %v", c.name, got, want)
	}
	awaitOffsets(c, tenants)
}

// TestBusyTenantsNeedOnlyTheGuide lets tenants work at random beside trials. The operator fails over and returns with the guide's commands,
// each of which must succeed, and does nothing else.
func TestBusyTenantsNeedOnlyTheGuide(t *testing.T) {
	slots.Parallel(t)
	const page, count, changesEach = "tasks/disaster-recovery.md", 200, 8
	random := rand.New(rand.NewPCG(1, 2))
	slow := map[string]string{"mirroring.sync.interval.ms": "1000", "mirroring.configs.interval.ms": "5000"}
	east, west := startPlatforms(t, slow, slow)
	addresses := strings.NewReplacer("east:9097", east.secure, "west:9097", west.secure, "--context east", "-b "+east.address, "--context west", "-b "+west.address)
	east.Shell().MustRun(fmt.Sprintf("for n in $(seq %d); do chancery tenants create t$n || exit; done", count))
	rows := wantReport(t, east.Client, report.Tenants, report.TenantQuery{}, errcode.None)
	tenants := lists.Map(rows, func(row report.Tenant) *busyTenant {
		return &busyTenant{name: row.Name, prefix: row.Configs[tenant.PrefixKey], topics: map[string][]string{}, groups: map[string]map[string]int64{}}
	})
	work := func(c *platform, changes int) {
		for range changes {
			tenants[random.IntN(count)].work(c, random)
		}
	}
	// A trial writes a record that must never be served.
	try := func(b *busyTenant) {
		west.Runf("mirrors try --tenant %s --execute", b.name)
		west.CreateTopic(b.prefix+"of-the-trial", 1, -1)
		for _, m := range wantReport(t, west.Client, report.Mirrors, report.MirrorsQuery{TenantName: b.name}, errcode.None) {
			west.Runf("produce %s made-up", m.Name)
		}
	}
	work(east, count)
	west.follow(page, "Set up the standby", addresses)
	for _, b := range tenants[:changesEach] {
		try(b)
		work(east, count)
		west.Runf("mirrors discard --tenant %s --execute", b.name)
	}
	west.catchUp(east)
	awaitOffsets(west, tenants)
	wantIn(t, west.Run("diagnose"), "!WARNING")
	try(tenants[changesEach])

	east.all.Stop()
	west.follow(page, "Fail over", addresses)
	wantModels(west, tenants)
	work(west, 3*count)
	east.all.Start()
	east.follow(page, "Make the old primary a mirror", addresses)
	work(west, count)
	east.follow(page, "Return", addresses)
	wantModels(east, tenants)
	for _, c := range []*platform{east, west} {
		wantIn(t, c.Run("diagnose"), "!WARNING")
	}
}
