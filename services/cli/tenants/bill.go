package tenants

import (
	"cmp"
	"context"
	"encoding/csv"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const billColumns = "day tenant prefix bytes_in bytes_out cold_read_bytes requests stored_local_bytes stored_remote_bytes"

// billLayout returns the columns and their cells. Those about zones come only on request, since programs read the others by position.
// Bytes is the type of the cells that count bytes.
func billLayout[Bytes ~int64](zones bool) (columns string, cells func(report.BillLine) output.Row) {
	columns = billColumns
	if zones {
		columns += " cross_zone_bytes"
		for _, purpose := range report.BilledPurposes() {
			columns += " cross_zone_" + string(purpose)
		}
	}
	return columns, func(l report.BillLine) output.Row {
		cells := output.Row{
			l.Day, l.Tenant, l.Prefix, Bytes(l.BytesIn), Bytes(l.BytesOut), Bytes(l.ColdReadBytes), l.Requests,
			Bytes(l.StoredLocalBytes), Bytes(l.StoredRemoteBytes),
		}
		if zones {
			cells = append(cells, Bytes(l.CrossZoneBytes.Total()))
			for _, n := range l.CrossZoneBytes {
				cells = append(cells, Bytes(n))
			}
		}
		return cells
	}
}

func tenantsBill(f *pflag.FlagSet) session.Command {
	var q report.BillQuery
	f.StringVar(&q.From, "from", "", "first `DAY`, as YYYY-MM-DD in UTC")
	f.StringVar(&q.To, "to", "", "last `DAY`")
	asCSV := f.Bool("csv", false, "print CSV, with exact numbers")
	zones := f.Bool("zones", false, "add the bytes between zones, in all and by purpose")
	return session.Command{
		Use: "bill [NAME]", Short: "Show traffic and stored bytes by day", Examples: []string{"tenants bill acme --from 2026-01-01 --csv"}, Complete: tenantNames,
		AdminPort: true, Exclusive: []string{"csv", "json", "output"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if err := q.CheckDays(); err != nil {
				return session.Usagef("%s", errcode.Text(err))
			}
			q.TenantName = cmp.Or(args...)
			lines, err := session.PortRows(ctx, s, report.Bill, report.BillPath, q)
			switch {
			case err != nil:
				return err
			case *asCSV:
				return writeBillCSV(s.Cmd.OutOrStdout(), lines, *zones)
			}
			if !*zones && !s.Port.JSON && slices.ContainsFunc(lines, func(l report.BillLine) bool { return l.CrossZoneBytes.Total() > 0 }) {
				s.Say("Records went between zones; --zones shows how many bytes.")
			}
			columns, cells := billLayout[output.ByteCount](*zones)
			return session.List(s, "usage on these days", lines, nil, strings.ToUpper(strings.ReplaceAll(columns, "_", "-")), cells)
		},
	}
}

func writeBillCSV(out io.Writer, lines []report.BillLine, zones bool) error {
	columns, cells := billLayout[int64](zones)
	records := [][]string{strings.Fields(columns)}
	for _, l := range lines {
		if l.Tenant != "" && (l.Tenant[0] < 'a' || l.Tenant[0] > 'z') {
			l.Tenant = "'" + l.Tenant // A spreadsheet would evaluate a name such as 1e5.
		}
		records = append(records, output.Map(cells(l), output.Cell))
	}
	return csv.NewWriter(out).WriteAll(records)
}
