package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// program is what the processes of a shape run.
type program int

const (
	playgroundProgram program = iota
	// initProgram is the files of 'chancery init', with their HAProxy.
	initProgram
	allProgram
	floorProgram
	kafkaProgram
)

// shape is a kind of cluster.
type shape struct {
	name    string
	program program
	// nodes is how many nodes store records, and how many replicas a partition has.
	nodes int
	// secure means TLS on every hop, and a login. With Chancery, the user is a tenant's.
	secure bool
	// quota gives the user and the tenant quotas that the load does not reach.
	quota bool
	// joined runs each gateway in its storage node's process.
	joined bool
	// tiered adds a tiering instance and a simulated store.
	tiered bool
	// minio puts MinIO in the place of that store.
	minio bool
	// platform has a tenant for each of many applications.
	platform bool
	// noWriteBack leaves the writing of segments to the kernel's threads, whose CPU counts for no process.
	noWriteBack bool
	// released runs the binary of --release.
	released bool
}

// The names of shapes.
const (
	floorShape           = "floor"
	allShape             = "all"
	splitShape           = "split"
	replicatedShape      = "replicated"
	productionShape      = "production"
	joinedShape          = "production-joined"
	noQuotaShape         = "production-no-quota"
	tieredShape          = "tiered"
	productionFloorShape = "production-floor"
	grpcFloorShape       = "grpc-floor"
	splitTLSShape        = "split-tls"
	noWriteBackShape     = "split-no-writeback"
	platformShape        = "split-tenants"
	minioShape           = "split-minio"
	kafkaShape           = "kafka"
	kafkaTLSShape        = "kafka-tls"
	productionKafkaShape = "production-kafka"
	// releaseSuffix after the name of one of Chancery's shapes selects the earlier release.
	releaseSuffix = "@release"

	defaultShapes = "floor,all,split,replicated"
)

func shapes() []shape {
	return []shape{
		{name: floorShape, program: floorProgram, nodes: 1},
		{name: allShape, program: allProgram, nodes: 1},
		{name: splitShape, nodes: 1},
		{name: replicatedShape, nodes: 3},
		{name: productionShape, program: initProgram, nodes: 3, secure: true, quota: true},
		{name: joinedShape, program: initProgram, nodes: 3, secure: true, quota: true, joined: true},
		{name: noQuotaShape, program: initProgram, nodes: 3, secure: true},
		{name: tieredShape, nodes: 3, secure: true, quota: true, tiered: true},
		{name: productionFloorShape, program: floorProgram, nodes: floorReplicas, secure: true},
		{name: grpcFloorShape, program: floorProgram, nodes: 1},
		{name: splitTLSShape, nodes: 1, secure: true},
		{name: noWriteBackShape, nodes: 1, noWriteBack: true},
		{name: platformShape, nodes: 1, platform: true},
		{name: minioShape, nodes: 1, tiered: true, minio: true},
		{name: kafkaShape, program: kafkaProgram, nodes: 1},
		{name: kafkaTLSShape, program: kafkaProgram, nodes: 1, secure: true},
		{name: productionKafkaShape, program: kafkaProgram, nodes: 3, secure: true, quota: true},
	}
}

func (s shape) isChancery() bool { return s.program != floorProgram && !s.isKafka() }

func (s shape) isKafka() bool { return s.program == kafkaProgram }

// lacks names the flag without which the shape cannot start, if it is not given.
func (s shape) lacks(o options) string {
	switch {
	case s.released && o.release == "":
		return "--release"
	case s.isKafka() && o.kafkaJars == "":
		return "--kafka-jars"
	case s.minio && o.minio == "":
		return "--minio"
	}
	return ""
}

func shapeNames() string {
	var names []string
	for _, s := range shapes() {
		names = append(names, s.name)
	}
	return strings.Join(names, ", ")
}

// shapesNamed looks up a comma-separated list.
func shapesNamed(names string) (found []shape, err error) {
	for name := range strings.SplitSeq(names, ",") {
		s, unknown := shapeNamed(name)
		found = append(found, s)
		err = errors.Join(err, unknown)
	}
	return found, err
}

// inRelease is the same shape with the binary of --release.
func (s shape) inRelease() shape {
	s.name += releaseSuffix
	s.released = true
	return s
}

func shapeNamed(name string) (shape, error) {
	base, released := strings.CutSuffix(name, releaseSuffix)
	all := shapes()
	i := slices.IndexFunc(all, func(s shape) bool { return s.name == base })
	if i < 0 || released && !all[i].isChancery() {
		return shape{}, fmt.Errorf("unknown shape %q; want one of %s", name, shapeNames())
	}
	if released {
		return all[i].inRelease(), nil
	}
	return all[i], nil
}

// pacedSettings leave a cluster as it is by default, but let a new group begin at once.
func pacedSettings() []string { return []string{"group.initial.rebalance.delay.ms=0"} }

// saturatingSettings also make retention keep up with a load at full speed.
func saturatingSettings() []string { return checkingRetention(300 * time.Millisecond) }

func checkingRetention(every time.Duration) []string {
	return append(pacedSettings(), fmt.Sprint("log.retention.check.interval.ms=", every.Milliseconds()), "log.initial.task.delay.ms=0")
}

// start starts a cluster of the shape in a new folder below parent, and waits until it is ready for a load. Settings go to Chancery and
// Apache Kafka alike.
func (s shape) start(ctx context.Context, o options, parent string, settings []string) (*deployment, error) {
	if flag := s.lacks(o); flag != "" {
		return nil, fmt.Errorf("the shape %s needs %s", s.name, flag)
	}
	dir, err := os.MkdirTemp(parent, "cluster-")
	if err != nil {
		return nil, err
	}
	c := &deployment{shape: s, dir: dir, machines: map[int]string{}}
	if s.nodes > 1 {
		settings = append([]string{fmt.Sprint("default.replication.factor=", s.nodes), "min.insync.replicas=2"}, settings...)
	}
	switch s.program {
	case floorProgram:
		err = c.startFloor(ctx)
	case kafkaProgram:
		err = c.startKafka(ctx, o, settings)
	default:
		err = c.startChancery(ctx, o, settings)
	}
	if err == nil {
		err = c.connect()
	}
	if err == nil && s.program != floorProgram {
		err = awaitBrokers(ctx, c.target, s.nodes)
	}
	if err == nil && s.quota {
		err = setUserQuota(ctx, c.target)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", s.name, err), c.stop())
	}
	return c, nil
}
