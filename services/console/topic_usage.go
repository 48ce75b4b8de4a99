package console

import (
	"net/http"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func topicUsage(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	result, err := r.admin.TopicUsages(r.Context(), t.Name)
	if err != nil {
		return nil, err
	}
	if len(result.Rows) == 0 {
		return nil, refuse(http.StatusNotFound, "Topic %s has just been deleted.", r.shown(t.Name))
	}
	p.Data["Usage"] = result.Rows[0]
	p.Data["Missing"] = result.Missing
	lacksLag := slices.ContainsFunc(result.Rows[0].Groups, func(g report.TopicGroup) bool { return g.Lag == nil })
	p.Data["UnknownLag"] = kafkaadmin.UnknownLagNote(lacksLag)
	p.Data["OfCluster"] = kafkaadmin.HoldsClusterState(t.Name)
	p.Data["Table"] = paginate(r, result.Rows[0].Clients, nil)
	return p, nil
}
