package balance

// Mode is the value of balancer.mode.
type Mode string

// The modes.
const (
	// Off plans nothing, and refuses what would need a move.
	Off Mode = "off"
	// Advise plans everything, but starts only what an operator asks for.
	Advise Mode = "advise"
	// Repair also rebuilds replicas, repairs racks, relieves disks and fills new nodes.
	Repair Mode = "repair"
	// Full also evens out whatever has become uneven.
	Full Mode = "full"
)

// Status is the balancer's report.
type Status struct {
	Mode   Mode `json:"mode"`
	Paused bool `json:"paused"`
	// Asked means that a balance that an operator asked for has not ended yet.
	Asked bool `json:"asked"`
	// Plan has the moves that have not started. The query's limit cuts its list; Planned counts them all, by goal.
	Plan
	Planned []Total   `json:"planned"`
	Running []Running `json:"running"`
	// BytesLeft is what the running moves, and the planned ones that do not wait, have yet to copy. SecondsLeft is how long that takes
	// at BytesPerSec, the current rate; it is 0 if unknown.
	BytesLeft   int64   `json:"bytes_left"`
	BytesPerSec float64 `json:"bytes_per_sec"`
	SecondsLeft float64 `json:"seconds_left"`
	// Targets has the replication factors that are yet to be reached, and Manual the number of manually placed partitions, by topic.
	Targets map[string]int `json:"targets,omitempty"`
	Manual  map[string]int `json:"manual,omitempty"`
	// Refusal is why the change of a preview would be refused. The plan then shows how far it would get.
	Refusal string `json:"refusal,omitempty"`
}

// BytesToCopy is BytesLeft with the planned moves that wait, as all do during a pause.
func (s *Status) BytesToCopy() (bytes int64) {
	for _, r := range s.Running {
		bytes += r.BytesLeft
	}
	for _, t := range s.Planned {
		bytes += t.Bytes
	}
	return bytes
}

// Total sums the planned moves of one goal.
type Total struct {
	Goal  Goal  `json:"goal"`
	Moves int   `json:"moves"`
	Bytes int64 `json:"bytes"`
	// Waiting counts those among them that have Move.Waits set.
	Waiting int `json:"waiting"`
}

// Running is a move of the balancer that has started.
type Running struct {
	Move
	StartedMs   int64   `json:"started_ms"`
	BytesLeft   int64   `json:"bytes_left"`
	BytesPerSec float64 `json:"bytes_per_sec"`
	// SecondsLeft is 0 if unknown. StalledSeconds is how long the reports have shown no progress.
	SecondsLeft    float64 `json:"seconds_left"`
	StalledSeconds float64 `json:"stalled_seconds,omitempty"`
}

// Totals sums moves by goal, in the order of priority. Goals without moves are left out.
func Totals(moves []Move) []Total {
	totals := []Total{}
	for _, goal := range Goals() {
		t := Total{Goal: goal}
		for i := range moves {
			if m := &moves[i]; m.Goal == goal {
				t.Moves++
				t.Bytes += m.Bytes
				if m.Waits != "" {
					t.Waiting++
				}
			}
		}
		if t.Moves > 0 {
			totals = append(totals, t)
		}
	}
	return totals
}
