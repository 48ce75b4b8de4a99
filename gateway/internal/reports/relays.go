package reports

import (
	"context"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/reportrpc"
)

func relays(ctx context.Context, r request) (out report.Result[report.Relay], _ error) {
	if err := r.needOperator(); err != nil {
		return out, err
	}
	return reportrpc.Gather(ctx, r.from, mtls.Tiering, report.Relays, r.query), nil
}
