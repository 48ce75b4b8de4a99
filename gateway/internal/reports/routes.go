package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// Routes adapts the reports on tenants and throttles, and changes to tenants, to the admin port. That port checks the caller's
// rights itself, so the routes see everything.
type Routes struct {
	From         *reportrpc.Gatherer
	Quotas       *throttle.Manager
	ChangeTenant func(context.Context, *kmsg.IncrementalAlterConfigsRequest) (*kmsg.IncrementalAlterConfigsResponse, error)
}

// Offer adds the routes.
func (a Routes) Offer(admin *adminport.Server) {
	admin.Handle("GET "+report.TenantsPath, adminport.Observe, asJSON(a.tenants))
	admin.Handle("GET "+report.UsagePath, adminport.Observe, asJSON(rowsOf(a.From, tenantUsage, report.ParseUsageQuery)))
	admin.Handle("GET "+report.BillPath, adminport.Observe, asJSON(rowsOf(a.From, bill, report.ParseBillQuery)))
	admin.Handle("POST "+report.TenantsPath+"/{name}/{action}", adminport.Operate, a.serveChange)
	admin.Handle("GET "+report.RulesPath, adminport.Observe, asJSON(rowsOf(a.From, topicRules, report.ParseTenantQuery)))
	admin.Handle("GET "+report.ViolationsPath, adminport.Inspect, asJSON(rowsOf(a.From, violations, report.ParseViolationsQuery)))
	admin.Handle("POST "+report.RulesPath, adminport.Operate, asJSON(a.changeRule))
	admin.Handle("GET "+report.ThrottlesPath, adminport.Observe, asJSON(a.throttles))
	admin.Handle("GET "+report.HistoryPath, adminport.Inspect, asJSON(a.history))
}

func asJSON[T any](answer func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch v, err := answer(r); {
		case err == nil:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(v) // It fails only if the caller has gone.
		case errcode.Of(err) == errcode.RequestTimedOut:
			http.Error(w, errcode.Text(err), http.StatusServiceUnavailable)
		default:
			http.Error(w, errcode.Text(err), http.StatusBadRequest)
		}
	}
}

// rowsOf answers with the rows of a report, for the query that a URL's parameters give.
func rowsOf[Q report.Querier, T any](from *reportrpc.Gatherer, build builder[Q, T], parse func(url.Values) (Q, error)) func(*http.Request) ([]T, error) {
	return func(r *http.Request) ([]T, error) {
		q, err := parse(r.URL.Query())
		if err != nil {
			return nil, err
		}
		result, err := build(r.Context(), request{from: from}, q)
		return result.Rows, err
	}
}

func (a Routes) tenants(r *http.Request) ([]report.AdminTenant, error) {
	rows, err := rowsOf(a.From, tenants, report.ParseTenantQuery)(r)
	all := make([]report.AdminTenant, len(rows))
	for i, t := range rows {
		all[i] = report.AdminTenant(t)
	}
	return all, err
}

func (a Routes) serveChange(w http.ResponseWriter, r *http.Request) {
	if _, dryRun := tenant.ParseAction(r.PathValue("action")); dryRun {
		adminport.MarkDryRun(w)
	}
	asJSON(a.change)(w, r)
}

func (a Routes) change(r *http.Request) ([]report.AdminTenant, error) {
	changes, malformed := url.ParseQuery(r.URL.RawQuery)
	q, err := tenant.Request(r.PathValue("name"), tenant.Action(r.PathValue("action")), changes)
	err = cmp.Or(malformed, err)
	if err != nil {
		return nil, errcode.InvalidRequest.Errorf("%v", err)
	}
	if err := a.forward(r.Context(), q); err != nil {
		return nil, err
	}
	return a.tenants(r)
}

// forward has the controller change a tenant or a policy.
func (a Routes) forward(ctx context.Context, q *kmsg.IncrementalAlterConfigsRequest) error {
	resp, err := a.ChangeTenant(ctx, q)
	if err != nil {
		return errcode.RequestTimedOut.Errorf("%s", errcode.Text(err))
	}
	if result := resp.Resources[0]; errcode.Code(result.ErrorCode) != errcode.None {
		return errcode.InvalidRequest.Errorf("%s", *cmp.Or(result.ErrorMessage, new(errcode.Code(result.ErrorCode).Message())))
	}
	return nil
}

func (a Routes) throttles(r *http.Request) ([]report.AdminThrottle, error) {
	query := r.URL.Query()
	parameter := func(name string) *string {
		if !query.Has(name) {
			return nil
		}
		return new(query.Get(name))
	}
	all := []report.AdminThrottle{}
	for _, t := range a.Quotas.Matching("", parameter("user"), parameter("client-id")) {
		all = append(all, report.AdminThrottle(t))
	}
	return all, nil
}

func (a Routes) history(r *http.Request) (none report.AdminHistory, _ error) {
	var p clientquota.Proposal
	if err := json.Unmarshal([]byte(r.URL.Query().Get("proposal")), &p); err != nil {
		return none, errcode.InvalidRequest.Errorf("proposal: %v", err)
	}
	if err := p.Check(); err != nil {
		return none, err
	}
	return report.AdminHistory(a.Quotas.HistoryOf(p, "")), nil
}
