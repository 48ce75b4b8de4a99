package tenantadmin

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/services/lib/tenantusage"
)

const (
	usagePath = path + "/usage"
	billPath  = path + "/bill"
)

// usage is how much of one limit a tenant uses.
type usage struct {
	Tenant string `json:"tenant"`
	Key    string `json:"key"`
	Used   int64  `json:"used"`
	Limit  int64  `json:"limit,omitempty"`
}

// BillFilter selects lines of the bill. Empty fields select all; the days are inclusive.
type BillFilter struct{ Tenant, From, To string }

// Check validates the days.
func (f BillFilter) Check() error {
	for _, day := range []string{f.From, f.To} {
		if _, err := time.Parse(time.DateOnly, day); day != "" && err != nil {
			return fmt.Errorf("invalid day %q: want YYYY-MM-DD, such as 2026-01-31", day)
		}
	}
	if f.To != "" && f.From > f.To {
		return fmt.Errorf("the first day %s is after the last day %s", f.From, f.To)
	}
	return nil
}

// OfferUsage adds the routes for the tenants' usage and bill.
func OfferUsage(admin *telemetry.Admin, image func() metadata.Reader, meter *tenantusage.Meter) {
	offer := func(path string, answer func(url.Values) (any, error)) {
		admin.Handle("GET "+path, telemetry.Observe, func(w http.ResponseWriter, r *http.Request) {
			v, err := answer(r.URL.Query())
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(v) // It fails only if the caller has gone.
		})
	}
	offer(usagePath, func(q url.Values) (any, error) { return usageOf(image(), meter, q.Get("tenant")) })
	offer(billPath, func(q url.Values) (any, error) {
		return billOf(image(), BillFilter{q.Get("tenant"), q.Get("from"), q.Get("to")})
	})
}

func usageOf(image metadata.Reader, meter *tenantusage.Meter, name string) ([]usage, error) {
	all := []usage{}
	for _, t := range image.Tenants().All() {
		if name != "" && t.Name != name {
			continue
		}
		for i, used := range meter.Of(t.Prefix).Totals() {
			l := tenantusage.Level(i)
			all = append(all, usage{Tenant: t.Name, Key: l.Key(), Used: used, Limit: l.Limit(t)})
		}
	}
	if name != "" && len(all) == 0 {
		return nil, fmt.Errorf("there is no tenant %q", name)
	}
	return all, nil
}

func billOf(image metadata.Reader, f BillFilter) ([]report.BillLine, error) {
	lines, err := tenantusage.Bill(image)
	if err := cmp.Or(f.Check(), err); err != nil {
		return nil, err
	}
	if f.Tenant != "" {
		lines = slices.DeleteFunc(lines, func(l report.BillLine) bool { return l.Tenant != f.Tenant })
		if len(lines) == 0 && image.Tenants().Named(f.Tenant) == nil {
			return nil, fmt.Errorf("there is no tenant %q, and none in the bill", f.Tenant)
		}
	}
	return slices.DeleteFunc(lines, func(l report.BillLine) bool { return l.Day < f.From || f.To != "" && l.Day > f.To }), nil
}

// Usage prints what one tenant holds, or all for an empty name.
func (g *Gateway) Usage(ctx context.Context, out io.Writer, name string) error {
	var all []usage
	if err := g.client().Ask(ctx, http.MethodGet, g.Address, usagePath, url.Values{"tenant": {name}}, &all); err != nil {
		return err
	}
	if g.JSON {
		return json.NewEncoder(out).Encode(all)
	}
	rows := [][]string{{"tenant", "key", "used", "limit"}}
	for _, u := range all {
		limit := "none"
		if u.Limit > 0 {
			limit = strconv.FormatInt(u.Limit, 10)
		}
		rows = append(rows, []string{u.Tenant, u.Key, strconv.FormatInt(u.Used, 10), limit})
	}
	return printTable(out, rows)
}

// Bill prints lines of the bill.
func (g *Gateway) Bill(ctx context.Context, out io.Writer, f BillFilter, asCSV bool) error {
	var lines []report.BillLine
	q := url.Values{"tenant": {f.Tenant}, "from": {f.From}, "to": {f.To}}
	if err := g.client().Ask(ctx, http.MethodGet, g.Address, billPath, q, &lines); err != nil {
		return err
	}
	if g.JSON {
		return json.NewEncoder(out).Encode(lines)
	}
	return printBill(out, lines, asCSV)
}

func printBill(out io.Writer, lines []report.BillLine, asCSV bool) error {
	rows := [][]string{{"day", "tenant", "prefix", "bytes_in", "bytes_out", "cold_read_bytes", "requests", "stored_local_bytes", "stored_remote_bytes"}}
	for _, l := range lines {
		if asCSV && l.Tenant != "" && (l.Tenant[0] < 'a' || l.Tenant[0] > 'z') {
			l.Tenant = "'" + l.Tenant // A spreadsheet would evaluate a name such as 1e5.
		}
		row := []string{l.Day, l.Tenant, l.Prefix}
		for _, n := range []int64{l.BytesIn, l.BytesOut, l.ColdReadBytes, l.Requests, l.StoredLocalBytes, l.StoredRemoteBytes} {
			row = append(row, strconv.FormatInt(n, 10))
		}
		rows = append(rows, row)
	}
	if asCSV {
		return csv.NewWriter(out).WriteAll(rows)
	}
	return printTable(out, rows)
}

func printTable(out io.Writer, rows [][]string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.ToUpper(strings.ReplaceAll(strings.Join(rows[0], "\t"), "_", " ")))
	for _, row := range rows[1:] {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}
