package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// lag names a shared topic as its reader's group does, like the coordinators' metrics.
func lag(ctx context.Context, r request, q report.LagQuery) report.Result[report.GroupLag] {
	return r.revealLag(gatherLag(ctx, r, q), q)
}

func gatherLag(ctx context.Context, r request, q report.LagQuery) report.Result[report.GroupLag] {
	out := reportrpc.Gather(ctx, r.from, mtls.Coordinator, report.Lag, q)
	if hasOrphanedShards(r.from.Image(), metadata.GroupShard) {
		out.Missing = append(out.Missing, orphanedGroups)
	}
	// While a shard moves, both of its owners may answer.
	out.Rows = merge(out.Rows, func(g *report.GroupLag) string { return g.Group }, func(_, _ *report.GroupLag) {})
	return out
}

func (r request) revealLag(out report.Result[report.GroupLag], q report.LagQuery) report.Result[report.GroupLag] {
	out.Rows = keep(out.Rows, func(g *report.GroupLag) bool {
		g.Topics = keep(g.Topics, func(t *report.TopicLag) bool { return r.reveal(acl.Describe, acl.Topic, &t.Topic) })
		g.Backlog = report.Backlog{}
		for _, t := range g.Topics {
			g.Add(t.Backlog)
		}
		return r.reveal(acl.Describe, acl.Group, &g.Group) && (len(g.Topics) > 0 || len(q.Topics) == 0)
	})
	slices.SortFunc(out.Rows, func(a, b report.GroupLag) int {
		return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(b.Records, a.Records), cmp.Compare(a.Group, b.Group))
	})
	return out
}

const orphanedGroups = "some groups have no coordinator"

func hasOrphanedShards(image metadata.Reader, kind metadata.ShardKind) bool {
	if topic := image.TopicByName(kind.Topic()); topic != nil {
		for i := range topic.Partitions {
			if owner := image.Service(metadata.Coordinator, image.Shard(kind, int32(i)).Owner); owner == nil || owner.Fenced {
				return true
			}
		}
	}
	return false
}

// LagRoute is the pattern of ServeLag on the admin port.
const LagRoute = "GET /api/v1/groups/{group}/lag"

// ServeLag serves a group's lag to autoscalers. It fails rather than return a partial sum, on which they would scale down.
func ServeLag(from *reportrpc.Gatherer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		group := r.PathValue("group")
		params := r.URL.Query()
		q := report.LagQuery{Groups: []string{group}, Topics: params["topic"], Partitions: params.Get("partitions") == "true", WholeTopics: true}
		result := lag(r.Context(), request{from: from}, q)
		switch found := len(result.Rows) > 0; {
		case !found && len(result.Missing) > 0:
			http.Error(w, strings.Join(result.Missing, "; "), http.StatusServiceUnavailable)
		case !found || len(result.Rows[0].Topics) == 0:
			http.Error(w, fmt.Sprintf("group %q has no committed offsets that match", group), http.StatusNotFound)
		case result.Rows[0].Unknown > 0:
			http.Error(w, fmt.Sprintf("no leader answered for %d of the group's partitions", result.Rows[0].Unknown), http.StatusServiceUnavailable)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(result.Rows[0]) // It fails only if the caller has gone.
		}
	}
}
