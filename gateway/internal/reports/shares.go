package reports

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func shares(_ context.Context, r request, _ report.Query) (out report.Result[report.Share], _ error) {
	if r.Tenant == "" {
		if err := r.needCluster(acl.DescribeConfigs); err != nil {
			return out, err
		}
	}
	image := r.from.Image()
	for _, reader := range image.Tenants().All() {
		for _, t := range image.SharedWith(reader.Prefix).All() {
			owners := image.Topic(t.ID).Name
			readers := t.Name
			switch {
			case r.Tenant == "":
				row := report.Share{Topic: owners, Reader: reader.Name, As: reader.Prefix.Cut(readers)}
				if owner := image.Tenants().Get(tenant.PrefixOf(owners)); owner != nil {
					row.Owner = owner.Name
					row.Topic = owner.Prefix.Cut(owners)
				}
				out.Rows = append(out.Rows, row)
			case r.reveal(acl.Describe, acl.Topic, &owners):
				out.Rows = append(out.Rows, report.Share{Topic: owners, Reader: reader.Name})
			case r.reveal(acl.Describe, acl.Topic, &readers):
				out.Rows = append(out.Rows, report.Share{Reader: reader.Name, As: readers})
			}
		}
	}
	return out, nil
}

func sharedTopics(_ context.Context, r request, _ report.Query) (out report.Result[string], _ error) {
	for _, t := range r.from.Image().SharedWith(r.Tenant).All() {
		if name := t.Name; r.reveal(acl.Describe, acl.Topic, &name) {
			out.Rows = append(out.Rows, name)
		}
	}
	return out, nil
}

func shareCounts(_ context.Context, r request, _ report.Query) (out report.Result[report.ShareCount], _ error) {
	image := r.from.Image()
	readers := map[string]int{}
	for _, reader := range image.Tenants().All() {
		for _, t := range image.SharedWith(reader.Prefix).All() {
			readers[image.Topic(t.ID).Name]++
		}
	}
	for name, n := range readers {
		if r.reveal(acl.Describe, acl.Topic, &name) {
			out.Rows = append(out.Rows, report.ShareCount{Topic: name, Readers: n})
		}
	}
	return out, nil
}
