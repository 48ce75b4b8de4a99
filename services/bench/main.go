// Command bench measures a Chancery cluster as its users would load it and prints tables: throughput, latency, CPU and resident memory,
// from one process to three replicas with TLS and quotas, beside a floor of the same shape, Apache Kafka and an earlier release.
//
// It owns the load and the figures; it must never judge them: speed is compared by people, side by side, not by tests.
// The load costs little itself: prebuilt batches, raw frames, requests pipelined on each connection.
//
//	bench --headline             measures the works that matter most, each in its own shapes, and gives their ratios
//	bench --only all,production  measures every work in these shapes
//	bench --release FILE         starts and measures an earlier release too
//	bench --kafka-jars DIR       starts and measures Apache Kafka too
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options are the flags of a run.
type options struct {
	binary      string
	release     string
	profileDir  string
	profileKind string
	minio       string
	dataDir     string
	only        string
	work        *regexp.Regexp
	settings    []string
	headline    bool
	// The floor's processes are this program again.
	floorPort, floorProcess int
	floor                   string
	measureTime             time.Duration
	warmUp                  time.Duration
	rounds                  int
	kafkaJars               string
	// wholeRequests measures from one answer to another, for times that are hardly longer than a request.
	wholeRequests bool
	// linkToKafka, if set, returns the address by which other brokers reach the first one.
	linkToKafka func(address string) string
	// firstWarmUp is the least for Apache Kafka, since a JVM compiles the code of each kind of work while it does it.
	firstWarmUp time.Duration
}

func main() {
	o := options{work: regexp.MustCompile("")}
	flag.StringVar(&o.binary, "binary", "bin/chancery", "the binary to start and measure")
	flag.StringVar(&o.dataDir, "data", "", "where the servers keep their data (default: a new folder in /var/tmp for the headline and the production shapes, and otherwise in /dev/shm)")
	flag.StringVar(&o.only, "only", "", "the shapes to measure, comma-separated, of "+shapeNames()+"; NAME"+releaseSuffix+" runs --release (default "+defaultShapes+", or all of the headline's)")
	flag.BoolVar(&o.headline, "headline", false, "measure the headline instead of every work; --only and --work select from it")
	flag.StringVar(&o.release, "release", "", "also start and measure this binary of an earlier release, in the same shapes")
	flag.StringVar(&o.profileDir, "profile", "", "save a profile of each Chancery process during each measured time in this folder")
	flag.StringVar(&o.profileKind, "profile-kind", "profile", "which of Go's profiles that is: profile for the CPU, allocs, mutex or block")
	flag.StringVar(&o.minio, "minio", "", "MinIO's server, for the shape "+minioShape)
	flag.TextVar(o.work, "work", o.work, "measure only the work whose name matches this regular expression")
	flag.Func("set", "a broker setting as key=value; repeatable", func(s string) error { o.settings = append(o.settings, s); return nil })
	flag.StringVar(&o.floor, "serve-floor", "", "be a process of this floor, with its files in --data")
	flag.IntVar(&o.floorPort, "floor-port", 0, "with --serve-floor: where the floor's ports begin")
	flag.IntVar(&o.floorProcess, "floor-process", 0, "with --serve-floor: which process to be")
	flag.DurationVar(&o.measureTime, "time", 8*time.Second, "measured time of each kind of work")
	flag.DurationVar(&o.warmUp, "warm-up", 2*time.Second, "time before it that does not count")
	flag.IntVar(&o.rounds, "rounds", 5, "how often each shape does each kind of work, in turns; the table has the medians and ranges")
	flag.StringVar(&o.kafkaJars, "kafka-jars", "", "also start and measure Apache Kafka, from the jars in this folder")
	flag.DurationVar(&o.firstWarmUp, "jvm-warm-up", 45*time.Second, fmt.Sprintf("the least warm-up in the first round of each work, for Apache Kafka; it lasts while the CPU per request falls, up to %d times as long", maxWarmUpFactor))
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	switch floor, known := floors()[o.floor]; {
	case known:
		announce := func(address string) { fmt.Println("the floor is ready: Kafka on", address) } // spawnAndWait looks for this line.
		return floor.serve(ctx, o.dataDir, o.floorPort, o.floorProcess, announce)
	case o.floor != "":
		return fmt.Errorf("--serve-floor %s: want one of %v", o.floor, slices.Sorted(maps.Keys(floors())))
	case o.rounds < 1:
		return fmt.Errorf("--rounds %d: want at least 1", o.rounds)
	}
	dir, err := dataDir(o)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	measure := measureAll
	if o.headline {
		measure = measureHeadline
	}
	rows, err := measure(ctx, o, dir)
	if len(rows) == 0 && err == nil {
		return errors.New("--work and --only select nothing")
	}
	printTables(os.Stdout, rows)
	printRatios(os.Stdout, headlineRatios(), rows)
	return err
}

// measureAll measures every selected work on the same clusters. After an error it goes on with the rest.
func measureAll(ctx context.Context, o options, dir string) (rows []row, err error) {
	chosen, err := chosenShapes(o)
	if err != nil {
		return nil, err
	}
	clusters, err := startAll(ctx, o, chosen, dir, saturatingSettings())
	for _, w := range works() {
		if o.work.MatchString(w.name) {
			suited := slices.DeleteFunc(slices.Clone(clusters), func(c *deployment) bool { return !w.runsOn(c.shape) })
			got, failure := measureInTurns(ctx, o, suited, w)
			rows = append(rows, got...)
			err = errors.Join(err, failure)
		}
	}
	return rows, errors.Join(err, ctx.Err(), stopAll(clusters))
}

// chosenShapes are those of --only. --release and --kafka-jars add theirs, unless --only names some of them.
func chosenShapes(o options) (chosen []shape, err error) {
	chosen, err = shapesNamed(cmp.Or(o.only, defaultShapes))
	if err != nil {
		return nil, err
	}
	if o.release != "" && !strings.Contains(o.only, releaseSuffix) {
		for _, s := range chosen {
			if s.isChancery() {
				chosen = append(chosen, s.inRelease())
			}
		}
	}
	if o.kafkaJars != "" && !slices.ContainsFunc(chosen, shape.isKafka) {
		kafka, err := shapeNamed(kafkaShape)
		return append(chosen, kafka), err
	}
	return chosen, nil
}

// dataDir makes a folder for the servers. A memory file system takes the disk out of the figures, which the production shapes must not.
func dataDir(o options) (string, error) {
	base := o.dataDir
	if base == "" {
		base = "/dev/shm"
		if o.headline || strings.Contains(o.only, productionShape) {
			base = "/var/tmp"
		}
		if _, err := os.Stat(base); err != nil {
			base = ""
		}
	}
	return os.MkdirTemp(base, "chancery-bench-")
}
