package report

// Pauses says of each running process how long it could not run. A process watches itself only for a few seconds after it was asked,
// so a client asks twice and takes the difference. Of the controllers, only the active one has a row. A process that does not answer
// in time has none, and leaves no gap. The report needs Describe on the cluster, and is refused to tenants.
const Pauses Kind[Query, Paused] = "pauses"

// Paused has the totals of one process since it started.
type Paused struct {
	// Process is a name such as "gateway 7" or "node 1".
	Process string `json:"process"`
	// WatchedSeconds is for how long the process has watched itself, and PausedSeconds how much of that it has lost in pauses.
	WatchedSeconds float64 `json:"watched_seconds"`
	PausedSeconds  float64 `json:"paused_seconds"`
}
