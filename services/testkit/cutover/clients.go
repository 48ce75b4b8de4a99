package cutover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	writeInterval = 20 * time.Millisecond
	// members is the size of the groups that keep running. Their members reach the new cluster at different times.
	members = 2
)

// Clients are, for each family, a producer and a consumer without a group, and for each of its protocols a group that keeps
// running and one that is restarted.
type Clients struct {
	t         *testing.T
	address   string
	families  []Family
	producers *crew
	consumers *crew
	running   []string
	sent      tally
	pauses    map[string]*pause
	seen      map[string]*tally
}

// StartClients returns when all clients are at work, and the groups that will be restarted have stopped.
func StartClients(t *testing.T, address string, families []Family) *Clients {
	c := &Clients{t: t, address: address, families: families, producers: newCrew(t), consumers: newCrew(t), pauses: map[string]*pause{}, seen: map[string]*tally{}}
	admin := c.connect()
	stopping := newCrew(t)
	defer admin.Close()
	for _, f := range families {
		c.consume(c.consumers, f, Group{})
		for _, protocol := range f.Protocols {
			c.consume(stopping, f, groupOf(f, protocol, "restarted"))
			group := groupOf(f, protocol, "running")
			c.running = append(c.running, group.ID)
			for range members {
				c.consume(c.consumers, f, group)
			}
		}
	}
	// Nothing is written until the groups have formed, so that a record that is read twice is the cutover's doing.
	c.awaitGroups(admin)
	for _, f := range families {
		c.produce(f)
	}
	for _, group := range c.running {
		wait.For(t, group+" to commit", func() bool {
			offsets, err := admin.FetchOffsets(t.Context(), group)
			return err == nil && len(offsets[Topic]) == Partitions
		})
	}
	c.awaitMore("to read from the source")
	stopping.stop()
	return c
}

// awaitGroups waits until the running groups have all their members.
func (c *Clients) awaitGroups(admin *kadm.Client) {
	t := c.t
	for _, group := range c.running {
		wait.Until(t, group+" to form", func() error {
			described, err := admin.DescribeGroups(t.Context(), group)
			if g := described[group]; err == nil && g.State == "Stable" && len(g.Members) == members {
				return nil
			}
			modern, err := admin.DescribeConsumerGroups(t.Context(), group)
			if g := modern[group]; err == nil && g.State == "Stable" && len(g.Members) == members {
				return nil
			}
			return fmt.Errorf("got %+v and %+v (%w)", described, modern, err)
		})
	}
}

func (c *Clients) connect() *kadm.Client {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.address))
	testkit.Must(c.t, err)
	return admin
}

func groupOf(f Family, protocol, role string) Group {
	return Group{ID: f.Name + "-" + protocol + "-" + role, Protocol: protocol}
}

func (c *Clients) consume(in *crew, f Family, group Group) {
	name := group.ID
	if name == "" {
		name = f.Name + "-assigned"
	}
	if c.seen[name] == nil {
		c.seen[name] = new(tally)
	}
	take := c.seen[name].take
	in.start(name, func(ctx context.Context) error { return f.Consume(ctx, c.address, group, take) })
}

func (c *Clients) produce(f Family) {
	values := make(chan string)
	p := new(pause)
	c.pauses[f.Name] = p
	c.producers.start(f.Name+" producer", func(context.Context) error {
		err := f.Produce(c.address, values, p.end)
		for range values { // The pacer must not block.
		}
		return err
	})
	c.producers.start("pacer", func(ctx context.Context) error {
		defer close(values)
		tick := time.NewTicker(writeInterval)
		defer tick.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			value := fmt.Sprint(f.Name, "-", i)
			c.sent.take(value)
			values <- value
			<-tick.C
		}
		return nil
	})
}

// awaitMore waits until each consumer has read more than has been sent so far.
func (c *Clients) awaitMore(what string) {
	count := len(c.sent.sorted())
	for name, y := range c.seen {
		wait.For(c.t, name+" "+what, func() bool { return len(slices.Compact(y.sorted())) > count })
	}
}

// Restart starts the groups that have stopped. Right after the switch, their offsets may still be on the way.
func (c *Clients) Restart() {
	for _, f := range c.families {
		for _, protocol := range f.Protocols {
			c.consume(c.consumers, f, groupOf(f, protocol, "restarted"))
		}
	}
}

// Check stops the clients after a promotion. The topic, whose values stored returns, and every consumer must have each record once.
func (c *Clients) Check(stored func() []string) {
	t := c.t
	admin := c.connect()
	defer admin.Close()
	c.awaitGroups(admin)
	c.awaitMore("to read what is written after the promotion")
	c.producers.stop()
	for _, f := range c.families {
		t.Logf("the longest pause in the acknowledged writes of %s was %v", f.Name, c.pauses[f.Name].longest.Round(time.Millisecond))
	}
	want := c.sent.sorted()
	if got := slices.Sorted(slices.Values(stored())); !slices.Equal(got, want) {
		t.Fatalf("the topic has %d records, %d of them distinct; want the %d that were acknowledged", len(got), len(slices.Compact(got)), len(want))
	}
	for name, y := range c.seen {
		wait.Until(t, name+" to read everything", func() error {
			got := y.sorted()
			missing := slices.DeleteFunc(slices.Clone(want), func(value string) bool {
				_, found := slices.BinarySearch(got, value)
				return found
			})
			if len(missing) > 0 {
				return fmt.Errorf("it lacks %d records, such as %v", len(missing), missing[:min(len(missing), 10)])
			}
			return nil
		})
	}
	c.consumers.stop()
	for name, y := range c.seen {
		if again := len(y.sorted()) - len(want); again != 0 {
			t.Errorf("%s has read %d records again", name, again)
		}
	}
}

// pause measures the longest time between two acknowledgements.
type pause struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (p *pause) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if !p.last.IsZero() {
		p.longest = max(p.longest, now.Sub(p.last))
	}
	p.last = now
}
