package console

import (
	"fmt"
	"time"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// An update of Follow stops at the first of these limits, and names the rest as a gap.
const (
	followRecordLimit = 250
	followTimeLimit   = 3 * time.Second
)

// following is the state of Follow. The page sends Seen and TopicID back with each update, and its script keeps the earlier rows.
type following struct {
	Seen, TopicID string
	// Gaps stand between the rows of this update and the earlier ones.
	Gaps []gap
}

// gap is what Follow does not show: records that came too fast, or that were deleted before they were read. Link leads to them, if they still
// exist. An offline partition is no gap, since its records come when it is back.
type gap struct{ Text, Link string }

// follow returns the newest matches that the page has not seen.
func (r *request) follow(t *kafkaadmin.Topic, q browse.Query, p *page) (browse.Page, error) {
	seen, err := browse.ParseCursor(r.FormValue("seen"))
	if err != nil {
		return browse.Page{}, err
	}
	var state following
	if len(t.Partitions) > 0 {
		state.TopicID = fmt.Sprintf("%x", t.Partitions[0].TopicID)
	}
	isUpdate := r.FormValue("seen") != ""
	if isUpdate {
		q.MaxRecords = followRecordLimit
		q.MaxTime = followTimeLimit
	}
	if isUpdate && r.FormValue("topic-id") != state.TopicID {
		state.Gaps = append(state.Gaps, gap{Text: "The topic was deleted and created again. What follows below is of the old one."})
		seen = nil
		q.From = kafkaadmin.Position{}
	}
	arrivals, err := browse.Arrived(r.Context(), r.kafka, r.limited(q), seen)
	if err != nil {
		return arrivals.Page, err
	}
	if n := arrivals.Rest.Offsets(); n > 0 {
		text := fmt.Sprintf("Not shown: %s from before Follow began.", plural(n, "offset"))
		if isUpdate {
			text = fmt.Sprintf("Not shown: %s that arrived faster than Follow can show them.", plural(n, "offset"))
		}
		link := r.with("follow", "", "seen", "", "topic-id", "", "newest", "on", "cursor", arrivals.Rest)
		state.Gaps = append(state.Gaps, gap{text, link})
	}
	if arrivals.Deleted > 0 {
		state.Gaps = append(state.Gaps, gap{Text: fmt.Sprintf("Not shown: %s deleted before Follow read them.", plural(arrivals.Deleted, "offset"))})
	}
	if len(arrivals.Truncated) > 0 {
		state.Gaps = append(state.Gaps, gap{Text: fmt.Sprintf("The log of %s was cut. Some records below no longer exist, and others may have their offsets.", partitionList(arrivals.Truncated))})
	}
	state.Seen = arrivals.Seen.String()
	p.Data["Following"] = state
	return arrivals.Page, nil
}
