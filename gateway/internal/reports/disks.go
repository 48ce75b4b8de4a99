package reports

import (
	"context"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/reportrpc"
)

func hungDisks(ctx context.Context, r request) (out report.Result[report.HungDisk], _ error) {
	if err := r.needOperator(); err != nil {
		return out, err
	}
	return reportrpc.Gather(ctx, r.from, mtls.Storage, report.HungDisks, r.query), nil
}

func damages(ctx context.Context, r request) (report.Result[report.Damage], error) {
	out := gatherPartitions(ctx, r, mtls.Storage, report.Damages, acl.Describe)
	for i := range out.Rows {
		r.redact(&out.Rows[i].Reason)
		r.redact(&out.Rows[i].Failure)
	}
	return out, nil
}

func strays(ctx context.Context, r request) (out report.Result[report.Stray], _ error) {
	if err := r.needOperator(); err != nil {
		return out, err
	}
	return reportrpc.Gather(ctx, r.from, mtls.Storage, report.Strays, r.query), nil
}
