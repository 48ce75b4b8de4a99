package reports

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	scrapeLoginTimeout = 10 * time.Second
	// A tenant's scrapes at one gateway are limited, since each builds its whole response.
	scrapesPerSecond = 1
	scrapeBurst      = 30 * time.Second
)

// scrapeAPI names scrapes in the audit log.
var scrapeAPI = &api.Spec{Name: "TenantMetrics"}

// Scrapes serves each tenant its own metrics in Prometheus's format.
type Scrapes struct {
	from    *reportrpc.Gatherer
	acls    *authorizer.OfCluster
	audit   *audit.Log
	logins  *listener.HTTPLogins
	surveys surveys

	mu    sync.Mutex
	rates ratelimit.Buckets[tenant.Prefix]
}

// NewScrapes also offers this gateway's part of the metrics to the other gateways.
func NewScrapes(from *reportrpc.Gatherer, quotas *throttle.Manager, acls *authorizer.OfCluster, log *audit.Log) *Scrapes {
	reportrpc.Provide(&from.Own, tenantTraffic, func(context.Context, report.Query) report.Result[gatewayTraffic] { return ownTraffic(from, quotas) })
	s := &Scrapes{from: from, acls: acls, audit: log, logins: listener.NewHTTPLogins()}
	s.surveys.take = func(ctx context.Context) *survey { return takeSurvey(ctx, from) }
	return s
}

// Serve answers a request that has the credentials of a listener for tenants.
func (s *Scrapes) Serve(kafka *listener.Local, origin listener.Origin, w http.ResponseWriter, req *http.Request) {
	ctx, cancel := context.WithTimeout(req.Context(), scrapeLoginTimeout)
	defer cancel()
	w.Header().Set("X-Content-Type-Options", "nosniff")
	login, err := s.logins.Identify(kafka, origin, req.WithContext(ctx))
	client := audit.Client{Principal: login.Principal, Host: "/" + origin.Address.String(), Listener: kafka.Name()}
	if errors.Is(err, listener.ErrAuthentication) {
		s.audit.Denial(client, scrapeAPI.Name, err.Error())
	}
	switch {
	case errors.Is(err, listener.ErrLoginsBusy):
		http.Error(w, "Too many logins are in progress. Try again.", http.StatusTooManyRequests)
		return
	case err != nil:
		w.Header().Set("WWW-Authenticate", `Basic realm="metrics"`)
		http.Error(w, "Send the user and password, or the bearer token, with which you log in to Kafka.", http.StatusUnauthorized)
		return
	}
	name, err := kafka.Tenant(origin, login.Principal)
	image := s.from.Image()
	t := image.Tenants().Named(name)
	if err != nil || t == nil {
		reason := fmt.Sprintf("Listener %s does not admit this user.", kafka.Name())
		if errors.Is(err, tenant.ErrSuspended) {
			reason = fmt.Sprintf("The %v.", err)
		}
		s.audit.Denial(client, scrapeAPI.Name, reason)
		http.Error(w, reason, http.StatusForbidden)
		return
	}
	client.Tenant = t.Name
	client.Principal = t.Prefix.AddToPrincipal(t.Prefix.CutFromPrincipal(login.Principal))
	access := s.acls.In(image).Begin(image, scrapeAPI, authorizer.Client{Client: client, Groups: login.Groups, On: api.Broker})
	s.respond(ctx, w, t, Viewer{Principal: client.Principal, Tenant: t.Prefix, Access: access})
}

func (s *Scrapes) respond(ctx context.Context, w http.ResponseWriter, t *tenant.Tenant, v Viewer) {
	usage, err := tenantUsage(ctx, request{v, s.from}, report.Confine(report.UsageQuery{}, v.Tenant))
	if err != nil {
		http.Error(w, errcode.Text(err), http.StatusForbidden)
		return
	}
	admitted := s.countScrape(t.Prefix)
	if !admitted {
		http.Error(w, "The tenant scrapes more than once a second. Use an interval of 15 s or more.", http.StatusTooManyRequests)
		return
	}
	var scrape telemetry.Scrape
	collectLimits(&scrape, t, usage.Rows)
	s.surveys.recent(ctx).collect(&scrape, v, s.from.Image())
	w.Header().Set("Content-Type", telemetry.TextType)
	_ = scrape.WriteText(w) // The client is gone.
}

func (s *Scrapes) countScrape(p tenant.Prefix) (admitted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	bucket := s.rates.Get(now, p, scrapesPerSecond, scrapeBurst)
	if bucket.Delay(now) > 0 {
		return false
	}
	bucket.Take(now, 1)
	return true
}
