package console

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// clientID is what quotas and the audit log see.
	clientID = "chancery-console"

	maxFormBytes      = 4 << 20
	maxLoginFormBytes = 64 << 10
	retryTimeout      = 3 * time.Second

	// maxBatchBytes bounds a decompressed batch, which a producer could otherwise make large enough to exhaust the gateway.
	maxBatchBytes = 32 << 20
)

// request is an HTTP request with its user.
type request struct {
	*http.Request
	w       http.ResponseWriter
	console *Console
	site    *site
	now     time.Time
	origin  listener.Origin
	// hidden has the fields that each form of the page gets.
	hidden url.Values
	// loading has the panels that are not complete.
	loading sync.WaitGroup
	// These are unset on public routes.
	principal, tenant string
	groups            principal.Groups
	kafka             *kgo.Client
	admin             *kafkaadmin.Admin
	// tenants is set only for the operator's users.
	tenants *tenantname.Tenants
}

func (r *request) posted() bool { return r.Method == http.MethodPost }

// background reports whether a script asked, to update part of a page.
func (r *request) background() bool { return r.Header.Get("HX-Request") != "" }

func (c *Console) serve(at *site, rt route) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		r := &request{Request: req.WithContext(ctx), w: w, console: c, site: at, now: c.deps.Now(), hidden: url.Values{}}
		r.origin = c.originOf(req)
		p, err := r.run(rt)
		if err != nil {
			p = errorPage(err)
		}
		r.audit(rt, p)
		r.respond(rt.section, p)
	}
}

// run identifies the user, checks that the route is allowed, and calls its handler. Slots bound how many requests run at once, in all
// and for each owner, which is a tenant, a user outside tenants, or for a login an address.
func (r *request) run(rt route) (p *page, err error) {
	c := r.console
	defer func() {
		if cause := recover(); cause != nil {
			c.deps.Logger.Error("a console request panicked", "path", r.URL.Path, "panic", cause, "stack", string(debug.Stack()))
			err = refuse(http.StatusInternalServerError, "This is a bug in the console. The gateway's log has the details.")
		}
	}()
	if rt.access == public {
		return r.within(c.loginSlots, r.origin.Address.String(), maxLoginFormBytes, rt.handle)
	}
	loginURL, err := r.identify(rt)
	switch {
	case loginURL != "" && r.background():
		if strings.HasPrefix(loginURL, signOnPath) {
			r.w.Header().Set("HX-Refresh", "true") // Tokens often last only minutes, and reloading renews them.
		}
		return nil, refuse(http.StatusUnauthorized, "Your session has ended. Reload the page to sign in.")
	case loginURL != "" && r.posted():
		return &page{redirect: loginURL, Warning: "Your session had ended, so nothing was changed. Sign in, and send the form again."}, nil
	case loginURL != "":
		return &page{redirect: loginURL}, nil
	case err == nil:
		r.tenant, err = r.site.kafka.Tenant(r.origin, r.principal)
	}
	switch {
	case errors.Is(err, tenant.ErrSuspended):
		return nil, refuse(http.StatusForbidden, "The %v.", err)
	case err != nil:
		c.deps.Logger.Info("console request refused", "client", r.origin.Address, "reason", err)
		return nil, refuse(http.StatusForbidden, "Listener %s does not admit this user.", r.site.kafka.Name())
	case rt.access == changes && c.readOnly:
		return nil, refuse(http.StatusForbidden, "This console is read-only (console.read.only).")
	case rt.access == readsRecords && c.records == recordsNone:
		return nil, refuse(http.StatusForbidden, "This console does not show records (console.records).")
	}
	if rt.access == changes && r.posted() {
		rt.handle = once(rt)
	}
	owner := cmp.Or(r.tenant, r.principal) // A tenant can create any number of users.
	handle := func(r *request) (*page, error) {
		return r.within(c.pageSlots, owner, maxFormBytes, withClient(rt.handle))
	}
	if r.posted() {
		return r.inSlot(c.formSlots, owner, handle)
	}
	return handle(r)
}

// withClient creates a client for each request: in-process connections are cheap, and a new client has no stale metadata.
func withClient(handle func(*request) (*page, error)) func(*request) (*page, error) {
	return func(r *request) (_ *page, err error) {
		r.kafka, err = r.newClient()
		if err != nil {
			return nil, err
		}
		defer r.kafka.Close()
		r.admin = kafkaadmin.New(r.kafka)
		r.showTenants()
		defer r.loading.Wait()
		return handle(r)
	}
}

// within runs a handler under the limits. It reads the form first, so that a slow sender holds up no pages.
func (r *request) within(s *ratelimit.Slots, owner string, maxBytes int64, handle func(*request) (*page, error)) (*page, error) {
	r.Body = http.MaxBytesReader(r.w, r.Body, maxBytes)
	if err := r.ParseForm(); err != nil {
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return nil, refuse(http.StatusRequestEntityTooLarge, "The form is larger than %s.", formatBytes(maxBytes))
		}
		return nil, badInput("Cannot read the request: %v", err)
	}
	return r.inSlot(s, owner, handle)
}

func (r *request) inSlot(s *ratelimit.Slots, owner string, handle func(*request) (*page, error)) (p *page, err error) {
	if s.Do(r.Context(), owner, func() { p, err = handle(r) }) != nil {
		return nil, refuse(http.StatusServiceUnavailable, "Too many console requests are in progress. Try again in a moment.")
	}
	return p, err
}

// newClient returns a client that reaches every broker through this gateway, whatever address the metadata has for it.
func (r *request) newClient() (*kgo.Client, error) {
	return kgo.NewClient(
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			return r.site.kafka.Dial(r.origin, r.principal, r.groups)
		}),
		kgo.ClientID(clientID), kgo.DisableClientMetrics(), kgo.RetryTimeout(retryTimeout), kgo.MaxDecompressBatchBytes(maxBatchBytes),
	)
}

func (c *Console) originOf(req *http.Request) listener.Origin {
	return listener.Origin{Address: clientAddress(req, c.proxies), ServerName: listener.HostOf(req.Host)}
}

// clientAddress follows X-Forwarded-For backwards for as long as the hops are trusted.
func clientAddress(r *http.Request, proxies []netip.Prefix) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	address := peer.Addr().Unmap().WithZone("")
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		next, err := netip.ParseAddr(strings.TrimSpace(hop))
		if err != nil || !slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(address) }) {
			break
		}
		address = next.Unmap().WithZone("")
	}
	return address
}
