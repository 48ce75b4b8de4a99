package kafkaadmin

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

// Processes adds to the lists of nodes what Kafka's protocol does not say.
type Processes []report.Process

// Processes is empty for Apache Kafka, an older gateway, or a user who may not see them. The lists work all the same.
func (a *Admin) Processes(ctx context.Context) Processes {
	result, _ := report.Processes.Get(ctx, a.client, report.Query{})
	return result.Rows
}

// Setup is zero for an unknown process.
func (ps Processes) Setup(kind string, id int32) report.Setup {
	for _, p := range ps {
		if p.Kind == kind && p.ID == id {
			return p.Setup
		}
	}
	return report.Setup{}
}
