// Command bench measures a Chancery cluster as its users would load it and prints a table: throughput, latency, CPU
// seconds per GiB and resident memory, in one process, split into services and replicated, beside the floor of the machine and
// Apache Kafka.
//
// It owns the load and the figures; it must never judge them: speed is compared by people, side by side, not by tests.
// The load costs little itself: prebuilt batches, raw frames, requests pipelined on each connection.
//
//	bench --binary bin/chancery                     starts and measures each shape
//	bench --kafka-jars DIR                          starts and measures Apache Kafka too
//	bench --bootstrap host:port --pids 12,34        measures a cluster that is already there
//	bench --beside host:port --beside-pids 56       measures another broker too
//	bench --mirror-maker-jars DIR --kafka-jars DIR  measures mirroring instead
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// options are the flags of a run.
type options struct {
	binary      string
	release     string
	profileDir  string
	dataDir     string
	bootstrap   string
	pids        string
	beside      string
	besidePids  string
	only        string
	work        *regexp.Regexp
	settings    []string
	floorDir    string
	measureTime time.Duration
	warmUp      time.Duration
	rounds      int
	kafkaJars   string
	// mirrorMakerJars selects the measurement of mirroring.
	mirrorMakerJars string
	// firstWarmUp is for brokers other than Chancery, since a JVM compiles the code of each kind of work while it does it.
	firstWarmUp time.Duration
}

func main() {
	o := options{work: regexp.MustCompile("")}
	flag.StringVar(&o.binary, "binary", "bin/chancery", "the binary to start and measure")
	flag.StringVar(&o.dataDir, "data", "", "where the servers keep their data (default: a new folder on a memory file system where there is one)")
	flag.StringVar(&o.bootstrap, "bootstrap", "", "measure the cluster at these addresses instead of starting one")
	flag.StringVar(&o.pids, "pids", "", "with --bootstrap: process ids whose CPU and memory count, comma-separated")
	flag.StringVar(&o.beside, "beside", "", "also measure the cluster at these addresses, to compare")
	flag.StringVar(&o.besidePids, "beside-pids", "", "process ids of that cluster")
	flag.StringVar(&o.only, "only", defaultShapes, "the shapes to measure, comma-separated, of: "+shapeNames())
	flag.StringVar(&o.release, "release", "", "the binary of an earlier release, for shapes such as split"+releaseSuffix)
	flag.StringVar(&o.profileDir, "profile", "", "save a CPU profile of each Chancery process during each measured time in this folder")
	flag.TextVar(o.work, "work", o.work, "measure only the work whose name matches this regular expression")
	flag.Func("set", "a broker setting as key=value; repeatable", func(s string) error { o.settings = append(o.settings, s); return nil })
	flag.StringVar(&o.floorDir, "serve-floor", "", "be the floor's server, with its files in this folder")
	flag.DurationVar(&o.measureTime, "time", 8*time.Second, "measured time of each kind of work")
	flag.DurationVar(&o.warmUp, "warm-up", 2*time.Second, "time before it that does not count")
	flag.IntVar(&o.rounds, "rounds", 3, "how often each shape does each kind of work, in turns; the table has the medians")
	flag.StringVar(&o.kafkaJars, "kafka-jars", "", "also start and measure Apache Kafka, from the jars in this folder")
	flag.StringVar(&o.mirrorMakerJars, "mirror-maker-jars", "", "measure only links from Apache Kafka, beside MirrorMaker 2 from the jars in this folder")
	flag.DurationVar(&o.firstWarmUp, "jvm-warm-up", 45*time.Second, "time that does not count in the first round of each work, for Apache Kafka and --beside")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if o.floorDir != "" {
		return serveFloor(ctx, o.floorDir)
	}
	if o.rounds < 1 {
		return fmt.Errorf("--rounds %d: want at least 1", o.rounds)
	}
	dir, err := dataDir(o)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if o.mirrorMakerJars != "" {
		return measureMirroring(ctx, o, dir)
	}
	clusters, err := startClusters(ctx, o, dir)
	defer func() {
		for _, c := range clusters {
			err = errors.Join(err, c.stop())
		}
	}()
	if err != nil {
		return err
	}
	var rows []row
	defer func() { printTable(rows) }()
	for _, w := range works() {
		if !o.work.MatchString(w.name) {
			continue
		}
		got, err := measureInTurns(ctx, o, clusters, w)
		if err != nil {
			return err
		}
		rows = append(rows, got...)
	}
	return nil
}

// startClusters returns all that is measured. After an error it returns what it has started so far.
func startClusters(ctx context.Context, o options, dir string) (clusters []*cluster, err error) {
	add := func(c *cluster, failure error) {
		if err = errors.Join(err, failure); c != nil {
			clusters = append(clusters, c)
		}
	}
	start := func(name string) {
		if s, failure := shapeNamed(name); failure != nil {
			add(nil, failure)
		} else {
			add(s.start(ctx, o, dir, benchSettings))
		}
	}
	if o.bootstrap != "" {
		add(givenCluster(shape{name: "given"}, o.bootstrap, o.pids))
	} else {
		for name := range strings.SplitSeq(o.only, ",") {
			start(name)
		}
	}
	if o.kafkaJars != "" {
		start(kafkaShape)
	}
	if o.beside != "" {
		add(givenCluster(shape{name: "beside", program: otherProgram}, o.beside, o.besidePids))
	}
	return clusters, err
}

// benchSettings make retention keep up with the load, in Chancery and Apache Kafka alike.
var benchSettings = []string{"log.retention.check.interval.ms=300", "log.initial.task.delay.ms=0", "group.initial.rebalance.delay.ms=0"}

// dataDir makes a folder for the servers. A memory file system takes the disk out of the figures, which the production shapes must not.
func dataDir(o options) (string, error) {
	base := o.dataDir
	if base == "" {
		if base = "/dev/shm"; strings.Contains(o.only, productionShape) {
			base = "/var/tmp"
		}
		if _, err := os.Stat(base); err != nil {
			base = ""
		}
	}
	return os.MkdirTemp(base, "chancery-bench-")
}
