//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

const (
	// flowBytesPerSecond is the limit of one connection. It is so low that two cores can fill several.
	flowBytesPerSecond = 8 << 20
	bulkConnections    = 4
	// flowGBPerSecond is the least that profiles have shown for a connection with TLS: its writer then fills a core. It is not measured here.
	flowGBPerSecond = 1.1
	// goalFlows and goalGBPerSecond are what each load should reach. The latter is 25 Gbit/s.
	goalFlows       = 3.5
	goalGBPerSecond = 3.1
	// Sessions notice within about a second that they are busy.
	flowWarmUp, flowTime = 2500 * time.Millisecond, 2500 * time.Millisecond
)

// limited is the cluster of one binary. Each process is reached through a link, which can limit each of its connections.
type limited struct {
	deployment
	playground *testkit.Playground
	links      map[string]*testkit.Link
}

// BenchmarkFlows compares how two binaries use the connections between their services.
func BenchmarkFlows(b *testing.B) {
	if *oldBinary == "" {
		b.Skip("it needs -old")
	}
	chosen, err := regexp.Compile(*comparedWork)
	testkit.Must(b, err)
	clusters := []*limited{startLimited(b, "old", *oldBinary), startLimited(b, "new", testkit.Binary(b))}
	for _, c := range clusters {
		defer c.kill()
	}
	var lines []string
	if chosen.MatchString(tenAppsWork) {
		lines = compareLightLoad(b, clusters) // It comes first, because connections stay open.
	}
	isSkipped := func(l flowLoad) bool { return !chosen.MatchString(l.name) }
	lines = append(lines, compareFlows(b, clusters, slices.DeleteFunc(flowLoads(), isSkipped))...)
	for _, l := range slices.DeleteFunc(besideBulkLoads(), isSkipped) {
		rows := inTurns(b, clusters, l, options{warmUp: time.Second, measureTime: 1500 * time.Millisecond})
		lines = append(lines, comparison(l.name+", p99 in ms", rows, l.name, smallStep, p99))
	}
	// These come last, because they restart processes.
	far := slices.DeleteFunc(farWorks(), func(w farWork) bool { return !chosen.MatchString(w.name) })
	lines = append(lines, compareFarWorks(b, clusters, far)...)
	fmt.Printf("\nnew is %s, old is %s\n", testkit.Binary(b), *oldBinary)
	printLines(os.Stdout, lines)
}

func startLimited(b *testing.B, name, binary string) *limited {
	properties := map[string]string{
		"grpc.bulk.connections": fmt.Sprint(bulkConnections), "balancer.mode": "off", "log.segment.delete.delay.ms": "0",
		"default.replication.factor": "2", "min.insync.replicas": "1", "offsets.topic.num.partitions": "2",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2", "remote.log.storage.system.enable": "true",
		"remote.log.manager.task.interval.ms": "500",
		// A relay that gave up on a full connection would send the records another way.
		"relay.linger.ms": "20", "relay.timeout.ms": "10000", "relay.retention.ms": "15000",
	}
	for _, setting := range append(checkingRetention(time.Second), noFilePassing) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}
	p := testkit.StartPlayground(b, testkit.PlaygroundOptions{
		Binary: binary, Zones: 2, Storage: 2, Tiering: 2, Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true, Properties: properties,
	})
	byTarget := map[string]*testkit.Link{}
	p.Reroute(func(target string) string {
		byTarget[target] = testkit.StartLink(b, target)
		return byTarget[target].Address
	})
	c := &limited{playground: p, links: map[string]*testkit.Link{}}
	c.name = name
	for _, process := range p.Processes() {
		c.pids = append(c.pids, process.PID)
		if link := byTarget[process.Addresses["grpc"]]; link != nil {
			c.links[process.Name] = link
		}
	}
	c.target = targetAt(b, p.Bootstrap)
	testkit.Must(b, awaitBrokers(b.Context(), c.target, 2))
	return c
}

// kill must precede the cleanups. They close the links before the playground stops, whose processes would then wait for each other in vain.
func (c *limited) kill() {
	for _, process := range c.playground.Processes() {
		c.playground.KillIfRunning(process.Name)
	}
}

// limit limits the connections that a load is about, until the result is called.
func (c *limited) limit(l flowLoad) (lift func()) {
	if l.process == "" {
		return func() {}
	}
	c.bandwidth(l).LimitEach(flowBytesPerSecond)
	return func() { c.bandwidth(l).LimitEach(0) }
}

func (c *limited) bandwidth(l flowLoad) *testkit.Bandwidth {
	if l.answers {
		return &c.links[l.process].Out
	}
	return &c.links[l.process].In
}

// filledFlows returns the bytes between the load's two processes, in units of what one connection carries.
func (c *limited) filledFlows(b *testing.B, l flowLoad) float64 {
	testkit.Must(b, l.prepare(b.Context(), c.target))
	defer c.limit(l)()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	t := tally{latencies: map[string][]time.Duration{}}
	done := make(chan error, 1)
	go func() { done <- l.run(ctx, c.target, &t) }()
	testkit.Must(b, pause(ctx, flowWarmUp, done))
	t.counting.Store(true)
	before := c.bandwidth(l).Bytes()
	began := time.Now()
	testkit.Must(b, pause(ctx, flowTime, done))
	flows := float64(c.bandwidth(l).Bytes()-before) / time.Since(began).Seconds() / flowBytesPerSecond
	if failures := t.failures.Load(); failures > 0 {
		b.Errorf("%s in %s: %d answers had an error, the first %d", l.name, c.name, failures, t.failureCode.Load())
	}
	cancel()
	<-done
	fmt.Fprintf(os.Stderr, "measured %s in %s: %.2f flows\n", l.name, c.name, flows)
	return flows
}

// compareFlows needs one round, because the limit and not the machine sets the rates.
func compareFlows(b *testing.B, clusters []*limited, loads []flowLoad) (lines []string) {
	if len(loads) == 0 {
		return nil
	}
	var before, after []float64
	for i, l := range loads {
		before = append(before, clusters[0].filledFlows(b, l))
		after = append(after, clusters[1].filledFlows(b, l))
		lines = append(lines, fmt.Sprintf("flows filled by %s\t%.2f\t%.2f\t%s", l.name, before[i], after[i], verdict(after[i], goalFlows)))
	}
	lowest := flowGBPerSecond * slices.Min(after)
	return append(lines, fmt.Sprintf("the lowest estimated ceiling with TLS in GB/s, at %.1f for a flow\t%.1f\t%.1f\t%s",
		flowGBPerSecond, flowGBPerSecond*slices.Min(before), lowest, verdict(lowest, goalGBPerSecond)))
}

func verdict(got, goal float64) string {
	if got < goal {
		return fmt.Sprintf("misses %.1f", goal)
	}
	return fmt.Sprintf("reaches %.1f", goal)
}

func compareLightLoad(b *testing.B, clusters []*limited) []string {
	w := tenApps()
	rows := inTurns(b, clusters, flowLoad{name: w.name, run: w.run}, options{warmUp: time.Second, measureTime: 2 * time.Second})
	connections := func(c *limited) (count int64) {
		for _, link := range c.links {
			count += link.Connections()
		}
		return count
	}
	return []string{
		comparison(w.name+", cores", rows, w.name, "", cores),
		fmt.Sprintf("the same, connections between the services\t%d\t%d\t", connections(clusters[0]), connections(clusters[1])),
	}
}

// inTurns lets the clusters go first in alternation.
func inTurns(b *testing.B, clusters []*limited, l flowLoad, o options) (rows []row) {
	for round := range *turnRounds {
		for n := range clusters {
			c := clusters[(round+n)%len(clusters)]
			lift := c.limit(l)
			got, err := measure(b.Context(), o, &c.deployment, work{name: l.name, prepare: l.prepare, run: l.run}, round)
			lift()
			if err != nil {
				b.Errorf("%s in %s, round %d: %v", l.name, c.name, round+1, err)
			}
			rows = append(rows, got...)
		}
	}
	return rows
}

func comparison(title string, rows []row, work, step string, f figure) string {
	before := cell{work, "old", step}
	after := cell{work, "new", step}
	return fmt.Sprintf("%s\t%s\t%s\tnew / old: %s", title, summaryOf(rows, before, f), summaryOf(rows, after, f),
		ratio{figure: f, of: after, to: before}.summary(rows))
}

func printLines(out io.Writer, lines []string) {
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	fmt.Fprintln(tw, "measure\told\tnew\t")
	for _, line := range lines {
		fmt.Fprintln(tw, line)
	}
}
