package continuous

import (
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
)

// Collect has no series for each partition, because an emptied bucket affects them all.
func (s *Checker) Collect(to *telemetry.Scrape) {
	s.mu.Lock()
	defer s.mu.Unlock()
	type series struct{ topic, fault string }
	faulty := map[series]int64{}
	var overdue, ofPoints int64
	var age time.Duration
	for _, t := range s.tasks {
		check := t.objects.Report(time.Now())
		overdue += telemetry.OneIf(check.Overdue)
		if !check.Ended.IsZero() {
			age = max(age, time.Since(check.Ended))
		}
		for _, f := range check.Faults {
			if f.PointsOnly {
				ofPoints += int64(f.Segments)
			} else {
				faulty[series{t.topic, string(f.Kind)}] += int64(f.Segments)
			}
		}
	}
	for of, segments := range faulty {
		to.Gauge("chancery_tiering_faulty_segments", "Remote segments that the check has found missing, damaged, archived or unreadable.",
			segments, "topic", of.topic, "fault", of.fault)
	}
	to.Gauge("chancery_recovery_faulty_segments", "Faulty remote segments that only earlier recovery points need.", ofPoints)
	to.Gauge("chancery_tiering_check_overdue_partitions", "Partitions whose check of the object store is overdue.", overdue)
	to.FloatGauge("chancery_tiering_check_age_seconds", "Longest time since the check of a partition's objects has ended.", age.Seconds())
	to.Counter("chancery_tiering_repaired_objects_total", "Missing or damaged objects that were replaced without a command.", s.repaired.Load())
}
