//go:build linux

package main

import (
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/s3"
)

var (
	oldBinary    = flag.String("old", "", "the binary that BenchmarkPrevious compares CHANCERY_BINARY with")
	comparedWork = flag.String("works", "", "compare only the works whose names match this regular expression")
	turnRounds   = flag.Int("rounds", 3, "how often each binary does each work in each situation")
	turnTime     = flag.Duration("time", 800*time.Millisecond, "the measured time of each turn")
	turnWarmUp   = flag.Duration("warm-up", 300*time.Millisecond, "the time before it that does not count")
)

// slowerRatio is the rate, as a part of the old one, below which a row is marked.
const slowerRatio = 0.9

// situation is a state of both clusters.
type situation struct {
	tenants   string
	roundTrip time.Duration
}

func (s situation) shapeOf(binary string) string {
	return fmt.Sprintf("%s (tenants: %s, round trip: %s)", binary, s.tenants, s.roundTrip)
}

// compared is the cluster of one of the two binaries.
type compared struct {
	deployment
	binary string
	links  []*testkit.Link
	works  []work
}

// BenchmarkPrevious lets two binaries do ordinary work in turns, and prints the ratios.
func BenchmarkPrevious(b *testing.B) {
	if *oldBinary == "" {
		b.Skip("it needs -old")
	}
	if len(chosenWorks(b, target{})) == 0 || *turnRounds < 1 {
		b.Fatalf("-works %q and -rounds %d select nothing; docs/reference/testing.md lists the works", *comparedWork, *turnRounds)
	}
	clusters := []*compared{startCompared(b, "old", *oldBinary), startCompared(b, "new", testkit.Binary(b))}
	var rows []row
	var situations []situation
	measureWith := func(tenants string) {
		for _, roundTrip := range []time.Duration{0, 30 * time.Millisecond} {
			s := situation{tenants, roundTrip}
			situations = append(situations, s)
			rows = append(rows, s.measure(b, clusters)...)
		}
	}
	measureWith("none")
	for _, c := range clusters {
		testkit.CreateTenant(b, c.admins["gateway-1"], "idle")
	}
	measureWith("one idle")
	fmt.Printf("\nnew is %s, old is %s\n", testkit.Binary(b), *oldBinary)
	printComparison(os.Stdout, clusters[0].works, situations, rows)
}

func chosenWorks(b *testing.B, logins target) []work {
	pattern, err := regexp.Compile(*comparedWork)
	testkit.Must(b, err)
	return slices.DeleteFunc(ordinaryWorks(logins), func(w work) bool { return !pattern.MatchString(w.name) })
}

// startCompared starts a cluster whose services reach each other through links, and prepares its works.
func startCompared(b *testing.B, name, binary string) *compared {
	properties := map[string]string{
		"default.replication.factor": "3", "min.insync.replicas": "2", "log.segment.delete.delay.ms": "0", "balancer.mode": "off",
		// Few shards keep the cluster cheap that waits for its turn.
		"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "3", "share.coordinator.state.topic.num.partitions": "3",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "3",
	}
	for _, setting := range slices.Concat(storeSettings(s3.NewSimulated(b, s3.FarStore).Endpoint), saturatingSettings(), []string{noFilePassing}) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}
	p := testkit.StartPlayground(b, testkit.PlaygroundOptions{
		Binary: binary, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, NoNodePorts: true, Properties: properties,
	})
	c := &compared{binary: name, works: chosenWorks(b, addLoginListener(b, p))}
	p.Reroute(func(target string) string {
		link := testkit.StartLink(b, target)
		c.links = append(c.links, link)
		return link.Address
	})
	c.admins = map[string]string{}
	for _, process := range p.Processes() {
		c.pids = append(c.pids, process.PID)
		c.admins[process.Name] = process.Addresses["admin"]
	}
	c.target = targetAt(b, p.Bootstrap)
	testkit.Must(b, awaitBrokers(b.Context(), c.target, 3))
	for i, w := range c.works {
		if w.prepare == nil {
			continue
		}
		if err := w.prepare(b.Context(), c.target); err != nil {
			b.Fatalf("prepare %s for %s: %v", w.name, binary, err)
		}
		c.works[i].prepare = nil
	}
	return c
}

// addLoginListener takes effect at the gateway's next start. It has PLAIN, because SCRAM would measure the clients' hashing.
func addLoginListener(b *testing.B, p *testkit.Playground) target {
	ca := pki.New(b)
	address := testkit.FreeAddress(b)
	listeners := "PLAINTEXT://" + p.Bootstrap[0] + ",SASL_SSL://" + address
	for key, value := range map[string]string{
		"listeners": listeners, "advertised.listeners": listeners, "sasl.enabled.mechanisms": "PLAIN",
		"listener.name.sasl_ssl.ssl.keystore.location":  ca.Issue("gateway").File,
		"listener.name.sasl_ssl.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_bench="bench";`,
	} {
		p.SetProperty(p.Process("gateway-1"), key, value)
	}
	return target{
		bootstrap: []string{address}, login: plain.Auth{User: "bench", Pass: "bench"}.AsMechanism(),
		tls: &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", MinVersion: tls.VersionTLS13},
	}
}

// measure lets the clusters go first in alternation, because a turn can leave work behind. One that fails costs only its own figures.
func (s situation) measure(b *testing.B, clusters []*compared) (rows []row) {
	for _, c := range clusters {
		c.name = s.shapeOf(c.binary)
		for _, link := range c.links {
			link.SetRoundTrip(s.roundTrip)
		}
	}
	o := options{measureTime: *turnTime, warmUp: *turnWarmUp, wholeRequests: true}
	for w := range clusters[0].works {
		for round := range *turnRounds {
			for n := range clusters {
				c := clusters[(round+n)%len(clusters)]
				got, err := measure(b.Context(), o, &c.deployment, c.works[w], round)
				if err != nil {
					b.Errorf("%s in %s, round %d: %v", c.works[w].name, c.name, round+1, err)
				}
				rows = append(rows, got...)
			}
		}
	}
	return rows
}

func printComparison(out io.Writer, works []work, situations []situation, rows []row) {
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	fmt.Fprintln(tw, "work\ttenants\tround trip\told\tnew\tunit\trate, new / old\tp50, new / old\t")
	for _, w := range works {
		for _, s := range situations {
			of := cell{work: w.name, shape: s.shapeOf("new")}
			to := cell{work: w.name, shape: s.shapeOf("old")}
			rate := requestsPerSecond
			unit := "1/s"
			if summaryOf(rows, to, mibPerSecond).most > 0 {
				rate = mibPerSecond
				unit = "MiB/s"
			}
			rates := ratio{figure: rate, of: of, to: to}.summary(rows)
			note := ""
			if rates.rounds < *turnRounds {
				note = "failed"
			} else if rates.most < slowerRatio {
				note = "slower"
			}
			fmt.Fprintf(tw, "%s\t%s\t%d ms\t%s\t%s\t%s\t%s\t%s\t%s\n", w.name, s.tenants, s.roundTrip.Milliseconds(),
				digits(summaryOf(rows, to, rate).median), digits(summaryOf(rows, of, rate).median), unit,
				rates, ratio{figure: p50, of: of, to: to}.summary(rows), note)
		}
	}
}
