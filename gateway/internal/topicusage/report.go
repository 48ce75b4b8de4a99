package topicusage

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Report is the gateway's part of report.TopicUsages. It has ages and no times, so the gateways' clocks need not agree.
func (tr *Tracker) Report(_ context.Context, q report.TopicsQuery) (out report.Result[report.TopicUsage]) {
	began := tr.follow()
	image := tr.image()
	age := tr.age(tr.now())
	selects := q.Selects(q.Topics)
	for listed := range metadata.ReadBy(image, q.Tenant).TopicsOf(q.Tenant) {
		if !selects(listed.Name) {
			continue
		}
		onlyReads := image.SharedWith(q.Tenant).Topic(listed.ID) != nil
		row := report.TopicUsage{Topic: listed.Name}
		tr.mu.Lock()
		t := tr.topic(listed.ID, age)
		row.KnownSeconds = seconds(age - max(began, t.found))
		for _, u := range t.tenants {
			if onlyReads && u.prefix != q.Tenant {
				u.lastUse = lastUse{Write: u.lastUse[Write]} // A reader sees the records, but not who else reads them.
			}
			row.Add(u.before(age))
		}
		if len(q.Topics) > 0 {
			row.Clients = t.clientsOf(q.Tenant, age)
			row.MoreClients = t.crowded != 0
		}
		tr.mu.Unlock()
		out.Rows = append(out.Rows, row)
	}
	return out
}

func (t *topic) clientsOf(viewer tenant.Prefix, age time.Duration) (rows []report.TopicClient) {
	for _, c := range t.clients {
		if viewer == "" || viewer == tenant.PrefixOfPrincipal(c.Principal) {
			rows = append(rows, report.TopicClient{Principal: c.Principal, ClientID: c.ID, LastUse: c.before(age)})
		}
	}
	return rows
}

func (u *lastUse) before(age time.Duration) report.LastUse {
	since := func(kind Kind) *float64 {
		if u[kind] == 0 {
			return nil
		}
		return new(seconds(age - u[kind]))
	}
	return report.LastUse{Write: since(Write), Read: since(Read), Commit: since(Commit), LinkRead: since(linkRead)}
}

func seconds(d time.Duration) float64 { return max(0, d).Round(time.Second).Seconds() }
