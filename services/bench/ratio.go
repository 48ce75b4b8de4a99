package main

// ratio compares a figure of two cells.
type ratio struct {
	name   string
	figure figure
	of, to cell
	// difference subtracts instead.
	difference bool
}

// summary compares the two within each round that has both, since a machine's speed changes between rounds.
func (r ratio) summary(rows []row) summary {
	var values []float64
	bases := byRound(rows, r.to, r.figure)
	for round, value := range byRound(rows, r.of, r.figure) {
		if base, ok := bases[round]; ok && r.difference {
			values = append(values, value-base)
		} else if base > 0 {
			values = append(values, value/base)
		}
	}
	return summarize(values)
}

func headlineRatios() []ratio {
	var all []ratio
	between := func(name string, f figure, of, to cell) {
		all = append(all, ratio{name: name, figure: f, of: of, to: to})
	}
	shapes := func(name string, f figure, work, of, to string) {
		between(name+": "+of+" / "+to, f, cell{work: work, shape: of}, cell{work: work, shape: to})
	}
	for _, w := range productionWorks() {
		for _, s := range []string{productionShape, joinedShape, releasedProduction} {
			shapes(w.name+", CPU", cpuPerGiB, w.name, s, productionKafkaShape)
			between(w.name+", CPU of HAProxy in "+s+" / "+productionKafkaShape, cpuPerGiB, cell{w.name, s, balancerStep}, cell{work: w.name, shape: productionKafkaShape})
			if w.name == moderateWork || w.name == threeGroupsWork { // The others have queues, and Kafka sends no old records between machines.
				shapes(w.name+", bytes between machines", betweenMachines, w.name, s, productionKafkaShape)
				shapes(w.name+", p50", p50, w.name, s, productionKafkaShape)
			}
		}
	}
	shapes("bulk, CPU", cpuPerGiB, bulkWork, allShape, kafkaShape)
	shapes("bulk, CPU", cpuPerGiB, bulkWork, splitShape, kafkaShape)
	shapes("bulk, CPU", cpuPerGiB, bulkWork, allShape, allShape+releaseSuffix)
	shapes("bulk, CPU", cpuPerGiB, bulkWork, splitShape, splitShape+releaseSuffix)
	for _, base := range []string{productionFloorShape, releasedProduction} {
		shapes("bulk, CPU", cpuPerGiB, bulkWork, productionShape, base)
	}
	for _, base := range []string{productionFloorShape, noQuotaShape, productionKafkaShape, releasedProduction} {
		shapes("small requests, CPU", cpuPerRequest, smallWork, productionShape, base)
	}
	for _, base := range []string{releasedProduction, productionKafkaShape} {
		shapes("2,000 records a second, CPU", cpuPerRequest, pacedWork, productionShape, base)
		shapes("2,000 records a second, p99", p99, pacedWork, productionShape, base)
	}
	for _, s := range []string{tieredShape, tieredShape + releaseSuffix} {
		beside := cell{backfillBesideWork, s, producerStep}
		alone := cell{work: producerAloneWork, shape: s}
		between("backfill, MiB/s in "+s+": beside the producer / alone", mibPerSecond, cell{work: backfillBesideWork, shape: s}, cell{work: backfillAloneWork, shape: s})
		between("producer, p99 in "+s+": beside the backfill / alone", p99, beside, alone)
		all = append(all, ratio{"producer, p99 in " + s + ": ms more beside the backfill", p99, beside, alone, true})
	}
	shapes("100 groups, p99", p99, fanOutWork, splitShape, splitShape+releaseSuffix)
	shapes("100 groups, p99", p99, fanOutWork, splitShape, kafkaShape)
	for _, s := range []string{splitShape, splitShape + releaseSuffix, kafkaShape} {
		between("100 partitions, CPU in "+s+": ShareFetch with acknowledgements / Fetch", cpuPerRequest, cell{work: wideShareWork, shape: s}, cell{work: wideFetchWork, shape: s})
	}
	shapes("10 groups at the end, CPU", cpuPerGiB, tailWork, splitTLSShape, kafkaTLSShape)
	shapes("10 groups at the end, CPU", cpuPerGiB, tailWork, splitTLSShape, splitTLSShape+releaseSuffix)
	shapes("old records, CPU", cpuPerGiB, oldRecordsWork, splitShape, grpcFloorShape)
	shapes("old records, CPU", cpuPerGiB, oldRecordsWork, splitShape, splitShape+releaseSuffix)
	shapes("old records, CPU", cpuPerGiB, oldRecordsWork, splitTLSShape, kafkaTLSShape)
	shapes("old records, CPU", cpuPerGiB, oldRecordsWork, splitTLSShape, splitTLSShape+releaseSuffix)
	for _, base := range []string{kafkaShape, splitShape + releaseSuffix} {
		shapes("80 MB/s, CPU", cpuPerGiB, sustainedWork, splitShape, base)
		shapes("80 MB/s, CPU", cpuPerGiB, sustainedWork, noWriteBackShape, base)
		shapes("80 MB/s, p99", p99, sustainedWork, splitShape, base)
		shapes("80 MB/s to 1,000 partitions, p99", p99, wideSustainedWork, splitShape, base)
		shapes(tenAppsWork+", CPU", cores, tenAppsWork, splitShape, base)
		shapes("10 MiB/s, p99", p99, latencyWork, splitShape, base)
	}
	shapes("a lone record, allocations", allocationsPerRequest, loneWork, productionShape, releasedProduction)
	shapes("a record of 50 MB, time", p50, hugeRecordWork, splitShape, kafkaShape)
	tiered := cell{work: tieredReadWork, shape: minioShape}
	between("MinIO, MiB/s: a consumer / plain GETs", mibPerSecond, tiered, cell{work: plainGetsWork, shape: minioShape})
	between("MinIO, MiB/s: a consumer / a local read", mibPerSecond, tiered, cell{work: localReadWork, shape: minioShape})
	for _, w := range platformWorks() {
		shapes(w.name+", CPU", cores, w.name, platformShape, kafkaShape)
		shapes(w.name+", CPU", cores, w.name, platformShape, platformShape+releaseSuffix)
		shapes(w.name+", memory", privateMiB, w.name, platformShape, platformShape+releaseSuffix)
	}
	shapes(waitingAppsWork+", fetches at the node", nodeFetchesPerSecond, waitingAppsWork, platformShape, platformShape+releaseSuffix)
	shapes("idle, CPU", cores, idleWork, allShape, allShape+releaseSuffix)
	shapes("idle, CPU", cores, idleWork, productionShape, releasedProduction)
	return all
}
