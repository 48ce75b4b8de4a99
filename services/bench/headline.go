package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	pacedWork       = "end to end at 2,000 records a second, 1 KiB each"
	idleWork        = "idle"
	tailWork        = "fan-out of 8 MiB/s, groups: 10"
	oldRecordsWork  = "fetch of old records"
	loneWork        = "end to end at 200 records a second, each alone"
	moderateWork    = "end to end at 18 MiB/s, one group"
	fullLoadWork    = "end to end at full speed, one group"
	threeGroupsWork = "end to end at 12 MiB/s, three groups"

	releasedProduction = productionShape + releaseSuffix
)

// trial is works that are compared with each other, and their shapes. Its clusters are new, and no others run beside them.
type trial struct {
	works    []work
	shapes   []string
	settings []string
}

func headline() []trial {
	named := func(names ...string) []work {
		return slices.DeleteFunc(works(), func(w work) bool { return !slices.Contains(names, w.name) })
	}
	paced := clientLoad{topic: "bench-paced", bytesPerSecond: 2000 << 10, recordBytes: 1 << 10}
	tail := clientLoad{topic: "bench-tail", bytesPerSecond: 8 << 20, recordBytes: 16 << 10, groups: 10}
	lone := clientLoad{topic: "bench-lone", bytesPerSecond: 200 << 10, recordBytes: 1 << 10}
	oneNodeTLS := []string{splitTLSShape, splitTLSShape + releaseSuffix, kafkaTLSShape}
	oneNode := []string{splitShape, splitShape + releaseSuffix, kafkaShape}
	machines := []string{productionShape, joinedShape, releasedProduction, productionKafkaShape}
	return []trial{
		{productionWorks(), machines, saturatingSettings()},
		{named(bulkWork), []string{productionFloorShape, productionShape, releasedProduction}, saturatingSettings()},
		{named(bulkWork), append([]string{floorShape, allShape, allShape + releaseSuffix}, oneNode...), saturatingSettings()},
		{named(smallWork), append([]string{productionFloorShape, noQuotaShape}, machines...), saturatingSettings()},
		{[]work{{name: pacedWork, run: paced.endToEnd}}, machines, pacedSettings()},
		// Apache Kafka comes without a plugin for a store. Only a check of retention removes the local copies of the history.
		{backfillWorks(), []string{tieredShape, tieredShape + releaseSuffix}, checkingRetention(5 * time.Second)},
		{named(fanOutWork), oneNode, pacedSettings()},
		{
			[]work{{name: tailWork, prepare: produceLoad{topic: tail.topic}.prepare, run: tail.endToEnd, warmUp: joinTime}},
			oneNodeTLS, saturatingSettings(),
		},
		{[]work{oldRecords()}, []string{grpcFloorShape, splitShape, splitShape + releaseSuffix}, saturatingSettings()},
		{[]work{oldRecords()}, oneNodeTLS, saturatingSettings()},
		{[]work{sustained(sustainedWork, topicPartitions)}, append([]string{noWriteBackShape}, oneNode...), sustainedSettings()},
		{[]work{sustained(wideSustainedWork, 1000)}, oneNode, sustainedSettings()},
		{named(latencyWork), oneNode, pacedSettings()},
		{[]work{{name: loneWork, run: lone.endToEnd, countsAllocations: true}}, []string{productionShape, releasedProduction}, pacedSettings()},
		{[]work{hugeRecord()}, []string{splitShape, kafkaShape}, pacedSettings()},
		{minioWorks(), []string{minioShape}, checkingRetention(5 * time.Second)},
		{named(wideFetchWork, wideShareWork), oneNode, pacedSettings()},
		{[]work{tenApps()}, oneNode, pacedSettings()},
		{platformWorks(), []string{platformShape, platformShape + releaseSuffix, kafkaShape}, pacedSettings()},
		{[]work{idle()}, []string{allShape, allShape + releaseSuffix, productionShape, releasedProduction}, pacedSettings()},
	}
}

// productionWorks share their clusters, so the first one warms Apache Kafka up for all.
func productionWorks() []work {
	grouped := func(name string, mibPerSecond, groups int) work {
		l := clientLoad{topic: fmt.Sprint("bench-groups-", groups), bytesPerSecond: mibPerSecond << 20, recordBytes: 64 << 10, groups: groups}
		return work{name: name, prepare: produceLoad{topic: l.topic}.prepare, run: l.endToEnd, warmUp: joinTime}
	}
	moderate := grouped(moderateWork, 18, 1)
	moderate.jvmWarmUp = 3 * time.Minute
	return []work{moderate, grouped(threeGroupsWork, 12, 3), grouped(fullLoadWork, 0, 1), oldRecords()}
}

// oldRecords reads a topic for so long after it was filled that the records are checked for damage.
func oldRecords() work {
	bulk := bulkLoad()
	return work{name: oldRecordsWork, run: bulk.readBack().run, warmUp: 2 * time.Second, prepare: func(ctx context.Context, to target) error {
		err := bulk.prepare(ctx, to)
		filling, stop := context.WithTimeout(ctx, 2*time.Second)
		defer stop()
		return errors.Join(err, bulk.run(filling, to, new(tally)))
	}}
}

// idle leaves a cluster with one topic and the coordinators' own alone.
func idle() work {
	return work{
		name: idleWork, silent: true, warmUp: 2 * time.Second,
		prepare: func(ctx context.Context, to target) error {
			_, err := findCoordinators(ctx, to, []string{"bench-idle"})
			return errors.Join(err, ensureTopic(ctx, to, "bench-idle", nil))
		},
		run: func(ctx context.Context, _ target, _ *tally) error { <-ctx.Done(); return nil },
	}
}

// selected returns the trial's works and shapes that the flags ask for and allow.
func (t trial) selected(o options) ([]work, []shape, error) {
	shapes, err := shapesNamed(strings.Join(t.shapes, ","))
	shapes = slices.DeleteFunc(shapes, func(s shape) bool {
		if o.only == "" {
			return s.lacks(o) != ""
		}
		return !slices.Contains(strings.Split(o.only, ","), s.name)
	})
	return slices.DeleteFunc(slices.Clone(t.works), func(w work) bool { return !o.work.MatchString(w.name) }), shapes, err
}

// measureHeadline runs one trial after the other. After an error it goes on with the rest.
func measureHeadline(ctx context.Context, o options, dir string) (rows []row, err error) {
	if _, err := shapesNamed(o.only); err != nil && o.only != "" {
		return nil, err
	}
	for _, t := range headline() {
		works, shapes, failure := t.selected(o)
		err = errors.Join(err, failure)
		if len(works) == 0 || ctx.Err() != nil {
			continue
		}
		clusters, notStarted := startAll(ctx, o, shapes, dir, t.settings)
		got, failure := measureInTurns(ctx, o, clusters, works...)
		rows = append(rows, got...)
		err = errors.Join(err, notStarted, failure, stopAll(clusters))
	}
	return rows, errors.Join(err, ctx.Err())
}
