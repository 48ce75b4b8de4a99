package console

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file has the pages of tiered storage: one with a row for each topic that has segments in the object store, and one with the
// partitions of a topic. A deleted topic keeps its row for as long as the store has its objects.

// tierStatus is the badge of a partition, or of a topic's worst partition.
type tierStatus struct{ Tone, Text, Detail string }

func (s tierStatus) severity() int {
	return slices.Index([]string{"good", "info", "warning", "critical"}, s.Tone)
}

func tierStatusOf(s report.TierState) tierStatus {
	why := cmp.Or(s.Failure, s.Reason)
	switch {
	case s.StoreUnavailable:
		return tierStatus{"critical", "store unavailable", ""} // The cause is the same in all rows, so it stands above them.
	case len(s.Check.Faults) > 0:
		return tierStatus{"critical", "objects " + string(s.Check.Faults[0].Kind), s.Check.Faults[0].String()}
	case s.UnreadableSegments > 0:
		return tierStatus{"critical", plural(s.UnreadableSegments, "unreadable segment"), why}
	case s.LostOffsets > 0:
		return tierStatus{"critical", plural(s.LostOffsets, "lost offset"), why}
	case s.Failures > 0:
		return tierStatus{"warning", "failed " + plural(s.Failures, "time"), why}
	case s.CannotDelete || s.NotOwner != "":
		return tierStatus{"warning", "cannot delete", cmp.Or(s.NotOwner, why)}
	case !s.Measured():
		return tierStatus{"warning", "unknown", why}
	case s.Deleted:
		return tierStatus{"info", "being deleted", ""}
	case s.Compaction.OverdueMs > 0:
		return tierStatus{"warning", "compaction overdue", compactionWait(s.Compaction)}
	case s.Compaction.WaitsFor.IsStuck():
		return tierStatus{"warning", "compaction stuck", compactionWait(s.Compaction)}
	case s.Check.Overdue:
		return tierStatus{"warning", "check overdue", s.Check.Unchecked}
	case s.Reason == report.UntieredReason:
		return tierStatus{"info", "not tiered", why}
	case s.CopyLagSegments > 0:
		return tierStatus{"info", "waiting", why}
	}
	return tierStatus{"good", "up to date", why}
}

func compactionWait(c report.RemoteCompaction) string {
	if c.WaitsFor == "" {
		return ""
	}
	return "waits for " + c.Wait()
}

// tierRow sums up some partitions, and has the name of the first.
type tierRow struct {
	report.TopicPartition
	TopicID string
	Status  tierStatus
	// Deleted means that the topic is gone. Incomplete means that the sums leave out partitions whose figures are unknown.
	Deleted, Incomplete bool
	// RemoteBytes includes KeptBytes, which belong to no log any more and are still in the store.
	RemoteBytes, KeptBytes, Segments, WaitingBytes, ToDelete int64
	// HistorySeconds is the age of the oldest remote segment, or -1.
	HistorySeconds float64
	Check          report.CheckSummary
	// Compacted has the partitions that are compacted in the store, and DirtyBytes is their sum.
	Compacted  []report.TierState
	DirtyBytes int64

	// describeTiered sets the rest. RetentionSeconds is 0 without a time limit.
	LocalBytes       *int64
	Retention        string
	RetentionSeconds float64
}

// ShownBytes is the size of a topic's history, or what is left of a deleted topic.
func (t tierRow) ShownBytes() int64 {
	if t.Deleted {
		return t.RemoteBytes
	}
	return t.RemoteBytes - t.KeptBytes
}

func sumTiers(partitions []report.TierState, now time.Time) tierRow {
	row := tierRow{HistorySeconds: -1, Check: report.SummarizeChecks(partitions)}
	for _, p := range partitions {
		row.TopicPartition = cmp.Or(row.TopicPartition, p.TopicPartition)
		row.TopicID = p.TopicID
		row.Deleted = p.Deleted
		if status := tierStatusOf(p); status.severity() > row.Status.severity() {
			row.Status = status
		}
		if !p.Measured() {
			row.Incomplete = true
			continue
		}
		toDelete := p.DeleteLagSegments - p.FailedCopies
		row.RemoteBytes += p.RemoteBytes + p.KeptBytes
		row.KeptBytes += p.KeptBytes
		row.Segments += p.RemoteSegments
		row.WaitingBytes += p.CopyLagBytes
		row.ToDelete += toDelete
		if p.Compaction.Enabled && !p.Deleted {
			row.Compacted = append(row.Compacted, p)
			row.DirtyBytes += p.Compaction.DirtyBytes
		}
		if p.Deleted {
			row.KeptBytes += p.RemoteBytes
		} else if p.OldestMs > 0 {
			row.HistorySeconds = max(row.HistorySeconds, 0, now.Sub(time.UnixMilli(p.OldestMs)).Seconds())
		}
	}
	return row
}

func (r *request) tierTable(rows []tierRow) *table[tierRow] {
	byName := byShownName(r, func(t tierRow) string { return t.Topic })
	slices.SortStableFunc(rows, byName)
	if r.FormValue("sort") == "" { // Trouble belongs on the first page.
		harmless := tierStatus{Tone: "info"}.severity()
		slices.SortStableFunc(rows, by(func(t tierRow) int { return -max(t.Status.severity(), harmless) }))
	}
	return paginate(r, rows, orders[tierRow]{
		"name":    byName,
		"history": by(func(t tierRow) float64 { return t.HistorySeconds }),
		"remote":  by(tierRow.ShownBytes),
		"waiting": by(func(t tierRow) int64 { return t.WaitingBytes }),
		"checked": by(func(t tierRow) int64 { return -t.Check.Oldest.Unix() }),
	})
}

func tiering(r *request) (*page, error) {
	stores := loadReport(r, report.Stores, report.HistoryQuery{History: true})
	result, err := report.Tiering.Get(r.Context(), r.kafka, report.TopicsQuery{})
	if err != nil {
		return nil, err
	}
	noteUnmeasured(&result)
	partitions := matching(r, result.Rows, func(s report.TierState) string { return s.Topic })
	// Only tiering knows which partitions a deleted topic has. So those that it has left out have no row, not even an unknown one.
	mayLackDeleted := len(result.Missing) > 0
	var rows []tierRow
	for _, ofOneTopic := range lists.Group(partitions, func(s report.TierState) string { return s.Topic + " " + s.TopicID }) {
		row := sumTiers(ofOneTopic, r.now)
		row.Incomplete = row.Incomplete || row.Deleted && mayLackDeleted
		rows = append(rows, row)
	}
	total := sumTiers(partitions, r.now)
	total.Incomplete = total.Incomplete || mayLackDeleted
	slices.SortFunc(rows, by(func(t tierRow) string { return fmt.Sprint(t.Deleted, t.RemoteBytes) })) // It orders topics of one name.
	living := len(lists.Filter(rows, func(t tierRow) bool { return !t.Deleted }))
	t := r.tierTable(rows)
	result.Missing = append(result.Missing, r.describeTiered(t.Rows)...)
	r.loading.Wait()
	return &page{Template: "tiering", Title: "Tiering", Data: fields{
		"Living": living, "Result": result, "Total": total, "Table": t, "Plots": plotStores(stores.Value.Rows),
		"Locations": distinctTexts(stores.Value.Rows, func(s report.Store) string { return s.Location }),
		"Failures":  storeFailures(stores.Value.Rows),
	}}, nil
}

// noteUnmeasured explains unknown figures for which the report has no cause, as while an instance loads its shards.
func noteUnmeasured(result *report.Result[report.TierState]) {
	unmeasured := len(lists.Filter(result.Rows, func(s report.TierState) bool { return !s.Measured() }))
	if unmeasured > 0 && len(result.Missing) == 0 {
		result.Missing = []string{"tiering has not yet measured " + plural(unmeasured, "partition")}
	}
}

func storeFailures(stores []report.Store) []string {
	return distinctTexts(stores, func(s report.Store) string { return cmp.Or(s.Failure, s.Full) })
}

func distinctTexts(stores []report.Store, text func(report.Store) string) []string {
	return lists.Distinct(lists.Pick(stores, func(s report.Store) (string, bool) { return text(s), text(s) != "" }))
}

// describeTiered adds the local size and the retention to the topics of one page. Both stay unknown if the user may not see them,
// and for a deleted topic whose segments are still in the store.
func (r *request) describeTiered(rows []tierRow) (missing []string) {
	names := lists.Pick(rows, func(t tierRow) (string, bool) { return t.Topic, !t.Deleted })
	if len(names) == 0 {
		return nil
	}
	configs, _ := r.admin.ConfigsOf(r.Context(), kafkaadmin.TopicResource, names, "cleanup.policy", "retention.ms", "retention.bytes")
	topics, _ := r.admin.Topics(r.Context(), names...)
	sizes, err := r.admin.LocalSizes(r.Context(), topics)
	missing = kafkaadmin.OfflineNote(topics)
	if isOutage(err) {
		missing = append(missing, "some local sizes are unknown: "+err.Error())
	}
	for i := range rows {
		row := &rows[i]
		if row.Deleted {
			continue
		}
		row.LocalBytes = sizes[row.Topic]
		own := configs[row.Topic]
		if len(own) > 0 {
			row.Retention = strings.Join(retention(own), ", ")
		}
		if ms, ok := retentionLimit(kafkaadmin.Values(own), "retention.ms"); ok {
			row.RetentionSeconds = float64(ms) / 1000
		}
	}
	return missing
}

func plotStores(stores []report.Store) []*plot {
	if len(stores) == 0 {
		return nil
	}
	bytes := newPlot("Traffic", "bytes", "Uploads", "Remote reads")
	requests := newPlot("Requests", "/s", "All", "Failed")
	for _, store := range stores {
		for _, s := range store.History {
			bytes.add(s.Time, s.UploadBytesPerSecond, s.ReadBytesPerSecond)
			requests.add(s.Time, s.RequestsPerSecond, s.FailuresPerSecond)
		}
	}
	return []*plot{bytes, requests}
}

func tieredPartitions(r *request) (*page, error) {
	topic := r.PathValue("topic")
	stores := loadReport(r, report.Stores, report.HistoryQuery{})
	result, err := report.Tiering.Get(r.Context(), r.kafka, report.TopicsQuery{Topics: []string{topic}})
	if err != nil {
		return nil, err
	}
	noteUnmeasured(&result)
	// The name leads to the topic that has it now, unless the address asks for one that had it, by its id.
	id := r.FormValue("deleted")
	deleted := id != "" || !slices.ContainsFunc(result.Rows, func(s report.TierState) bool { return !s.Deleted })
	result.Rows = lists.Filter(result.Rows, func(s report.TierState) bool { return s.Deleted == deleted && (id == "" || s.TopicID == id) })
	if len(result.Rows) == 0 && len(result.Missing) == 0 {
		return nil, refuse(http.StatusNotFound, "There is no tiered topic %.300q that you may see.", r.shown(topic))
	}
	rows := lists.Map(result.Rows, func(p report.TierState) tierRow { return sumTiers([]report.TierState{p}, r.now) })
	r.loading.Wait()
	t := r.tierTable(rows)
	data := fields{
		"Topic": topic, "Deleted": deleted && len(rows) > 0, "Result": result, "Table": t, "Failures": storeFailures(stores.Value.Rows),
		"Compacted": lists.Flat(t.Rows, func(row tierRow) []report.TierState { return row.Compacted }),
	}
	return &page{Template: "tiered-partitions", Title: r.shown(topic), Data: data}, nil
}
