package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"runtime/debug"
	"strconv"
	"strings"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/schema"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// This file takes an HTTP request as far as the registry's rules: it authenticates the user by the rules of a Kafka listener, chooses the
// tenant's log, applies the limits on requests, and sends the response. exchange.go decides on the request.

const (
	contentType = "application/vnd.schemaregistry.v1+json"
	// clientID is what quotas and the audit log see.
	clientID = "chancery-schema-registry"
	// maxBodyBytes leaves room for the escapes in the largest schema.
	maxBodyBytes = 3 * schema.MaxBytes
)

var (
	errBusy = rules.TooManyRequests.Errorf("Too many requests are in progress, or the tenant is over its request.rate. Try again.")
	// auditedAPI names the registry in the audit log.
	auditedAPI = &api.Spec{Name: "SchemaRegistry"}
)

// user is who has sent a request.
type user struct {
	kafka     *listener.Local
	origin    listener.Origin
	principal string
	groups    principal.Groups
}

func (u user) client(tenantName string) audit.Client {
	host := "/" + u.origin.Address.String()
	return audit.Client{Principal: u.principal, Host: host, ID: clientID, Listener: u.kafka.Name(), Tenant: tenantName}
}

// turnAway returns the response for a request that does not get as far as the ACLs, and audits it if it is a denial.
func (r *Registry) turnAway(u user, req *http.Request, reason error) rules.Response {
	resp := rules.Refusal(reason)
	// Many clients send their credentials only after a first 401.
	failedLogin := resp.Status == http.StatusUnauthorized && (req.Header.Get("Authorization") != "" || !u.kafka.HasLogin())
	if failedLogin || resp.Status == http.StatusForbidden {
		r.deps.Audit.Write("access denied", u.client(""), auditedAPI.Name,
			audit.Text("request", requestLine(req)), audit.Text("reason", reason.Error()))
	}
	return resp
}

// methodOf makes a HEAD a GET. The HTTP server leaves the body out.
func methodOf(req *http.Request) string {
	if req.Method == http.MethodHead {
		return http.MethodGet
	}
	return req.Method
}

func requestLine(req *http.Request) string { return req.Method + " " + req.URL.EscapedPath() }

func (r *Registry) handler(at *site) http.HandlerFunc {
	crossOrigin := http.NewCrossOriginProtection()
	local := at.kafka.Open() && listener.IsLoopback(at.address)
	return func(w http.ResponseWriter, req *http.Request) {
		send := func(resp rules.Response) {
			w.Header().Set("Content-Type", contentType)
			w.Header().Set("Content-Length", strconv.Itoa(len(resp.Body)))
			w.Header().Set("X-Content-Type-Options", "nosniff")
			if resp.Status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", `Basic realm="schema registry"`)
			}
			w.WriteHeader(resp.Status)
			_, _ = w.Write(resp.Body) // The client is gone.
			r.responses[resp.Status/100].Add(1)
		}
		peer, _ := netip.ParseAddrPort(req.RemoteAddr)
		u := user{kafka: at.kafka, origin: listener.Origin{Address: peer.Addr().Unmap().WithZone(""), ServerName: listener.HostOf(req.Host)}}
		// A web site can make a browser post to loopback, or make its own name resolve there.
		if crossOrigin.Check(req) != nil || local && !listener.IsLoopback(req.Host) && strings.HasPrefix(req.UserAgent(), "Mozilla/") {
			send(r.turnAway(u, req, rules.Forbidden.Errorf("Pages of other sites may not use this registry.")))
			return
		}
		if methodOf(req) == http.MethodGet && req.URL.Path == "/metrics" && at.kafka.ForTenants() {
			r.deps.TenantMetrics(at.kafka, u.origin, w, req)
			return
		}
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		req = req.WithContext(ctx)
		login, err := r.identify(u.kafka, u.origin, req)
		if err != nil {
			send(r.turnAway(u, req, err))
			return
		}
		u.principal = login.Principal
		u.groups = login.Groups
		r.serve(u, req, send)
	}
}

// Transport sends requests to the registry in this process, as a user whom the caller has authenticated. The URL's scheme and host
// do not matter. It returns nil if the registry is off.
func (r *Registry) Transport(kafka *listener.Local, origin listener.Origin, name string, groups principal.Groups) http.RoundTripper {
	if !r.On() {
		return nil
	}
	return transport{r, user{kafka, origin, name, groups}}
}

type transport struct {
	*Registry
	user user
}

func (t transport) RoundTrip(req *http.Request) (out *http.Response, _ error) {
	ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
	defer cancel()
	req = req.WithContext(ctx)
	if req.Body == nil {
		req.Body = http.NoBody
	}
	defer req.Body.Close()
	t.serve(t.user, req, func(resp rules.Response) {
		out = &http.Response{
			StatusCode: resp.Status, Status: strconv.Itoa(resp.Status) + " " + http.StatusText(resp.Status), Request: req,
			Header: http.Header{"Content-Type": {contentType}}, Body: io.NopCloser(bytes.NewReader(resp.Body)), ContentLength: int64(len(resp.Body)),
		}
	})
	return out, nil
}

// serve calls send once, while it holds the slot that accounts for the response.
func (r *Registry) serve(u user, req *http.Request, send func(rules.Response)) {
	defer func() {
		if cause := recover(); cause != nil {
			r.deps.Logger.Error("a request to the schema registry panicked", "path", req.URL.Path, "panic", cause, "stack", string(debug.Stack()))
			send(rules.Refusal(rules.StoreFailed.Errorf("This is a bug in the registry. The gateway's log has the details.")))
		}
	}()
	x, err := r.newExchange(u, req)
	if err != nil {
		send(r.turnAway(u, req, err))
		return
	}
	ctx := req.Context()
	if !r.awaitRate(ctx, x) {
		send(rules.Refusal(errBusy))
		return
	}
	// A lasting answer is one that never changes, such as the schema of a known id. It needs no catching up with the topic, and no slot.
	if x.MayBeLasting() {
		resp := x.try()
		if resp.Freshness == rules.Lasting {
			send(resp)
			return
		}
	}
	release, err := r.requestSlots.Acquire(ctx, cmp.Or(x.tenant, x.principal))
	if err != nil {
		send(rules.Refusal(errBusy))
		return
	}
	defer release()
	var resp rules.Response
	x.Body, err = io.ReadAll(io.LimitReader(req.Body, maxBodyBytes+1))
	switch {
	case err != nil:
		resp = rules.Refusal(rules.BadRequest.Errorf("The body cannot be read: %v.", err))
	case len(x.Body) > maxBodyBytes:
		resp = rules.Refusal(rules.TooLarge.Errorf("The body has more than %d bytes; a schema can have %d.", maxBodyBytes, schema.MaxBytes))
	default:
		resp = x.answer(ctx)
	}
	x.note(resp)
	send(resp)
}

// newExchange finds the registry that a request is for, and prepares the checks of its ACLs. That is the user's own registry, unless the
// path names a tenant, which only the operator's users may do, or a topic that is shared with the user's tenant.
func (r *Registry) newExchange(u user, req *http.Request) (*exchange, error) {
	name, err := u.kafka.Tenant(u.origin, u.principal)
	if errors.Is(err, tenant.ErrSuspended) {
		return nil, rules.Forbidden.Errorf("The %v.", err)
	}
	image := r.deps.Image()
	t := image.Tenants().Named(name)
	if err != nil || name != "" && t == nil {
		return nil, rules.Forbidden.Errorf("Listener %s does not admit this user.", u.kafka.Name())
	}
	x := &exchange{user: u, tenant: name, line: requestLine(req), Request: rules.Request{
		Method: methodOf(req), Path: req.URL.EscapedPath(), Query: req.URL.Query(), ProducersRegister: configdef.SchemaRegistryProducersRegister.Of(r.deps.Configs()),
		ClusterID: image.ClusterID(), Release: r.deps.Version, Brief: isOlderJavaClient(req),
	}}
	if t != nil {
		x.principal = t.Prefix.AddToPrincipal(t.Prefix.CutFromPrincipal(u.principal))
	}
	// The operator's users keep their principal in a tenant's registry, and so need the ACLs with which they reach its topics.
	if rest, ok := strings.CutPrefix(x.Path, schema.TenantsPath); ok {
		if t != nil {
			return nil, rules.Forbidden.Errorf("A tenant's users have only their own registry.")
		}
		named, path, _ := strings.Cut(rest, "/")
		x.Path = "/" + path
		t = image.Tenants().Named(named)
		if tenant.IsPrefix(named) {
			t = image.Tenants().Get(tenant.Prefix(named))
		}
		if t == nil {
			return nil, rules.NotFound.Errorf("There is no tenant %.100q.", named)
		}
	}
	var prefix tenant.Prefix
	if t != nil {
		prefix = t.Prefix
		x.Limits = &t.Limits
		x.ClusterID = t.ClusterID
		x.ProducersRegister = *cmp.Or(t.ProducersRegister, &x.ProducersRegister)
	}
	access := r.deps.Authorizer.In(image).Begin(image, auditedAPI, authorizer.Client{Client: x.sender(), Groups: u.groups, On: api.Broker})
	x.Allows = func(op acl.Operation, topic string, audited bool) bool {
		if audited && !x.trying {
			return !access.Denies(op, acl.Topic, prefix.Add(topic))
		}
		return access.Allows(op, acl.Topic, prefix.Add(topic))
	}
	x.Denied = func(topic string) bool { return access.Forbids(acl.Describe, acl.Topic, prefix.Add(topic)) }
	x.Visiting = name == "" && t != nil
	if strings.HasPrefix(x.Path, schema.SharedPath) && name != "" {
		return x, r.enterShare(x, image, prefix)
	}
	x.log = r.logOf(prefix)
	return x, nil
}

// enterShare leads a reader's request to the registry of the topic's owner. Clients cache schemas by their ids, which mean other
// schemas in the reader's own registry, so each share has a URL of its own.
func (r *Registry) enterShare(x *exchange, image metadata.Reader, reader tenant.Prefix) error {
	as, path, _ := strings.Cut(strings.TrimPrefix(x.Path, schema.SharedPath), "/")
	if !x.Allows(acl.Describe, as, false) {
		return rules.Forbidden.Errorf("This needs the right DESCRIBE on the topic %.300q.", as)
	}
	shared := metadata.SharedAs(image, reader.Add(as))
	if shared == nil {
		return rules.NotFound.Errorf("No topic is shared with this tenant as %.300q.", as)
	}
	stored := image.Topic(shared.ID).Name
	owner := tenant.PrefixOf(stored)
	x.Path = "/" + path
	x.ConfineToShare(owner.Cut(stored), as)
	x.log = r.logOf(owner)
	return nil
}

// isOlderJavaClient recognizes Confluent's Java client before release 8, from which on it says that it takes unknown fields.
func isOlderJavaClient(req *http.Request) bool {
	return strings.HasPrefix(req.UserAgent(), "Java/") && req.Header.Get("Content-Type") == contentType &&
		req.Header.Get("Confluent-Accept-Unknown-Properties") == ""
}

// awaitRate counts a request towards its tenant's request.rate, and reports whether its turn has come in time.
func (r *Registry) awaitRate(ctx context.Context, x *exchange) bool {
	if x.tenant == "" {
		return true
	}
	account := r.deps.Quotas.Bind(nil, throttle.Identity{User: clientquota.User(x.principal), ClientID: clientID, Tenant: tenant.PrefixOfPrincipal(x.principal)})
	account, _ = account.AwaitTurn(ctx, throttle.Arrival{})
	defer account.Close()
	account.Charge(r.deps.Now(), throttle.Requests, 1)
	for {
		if !account.Pause(ctx, 1<<throttle.Requests) {
			return ctx.Err() == nil
		}
	}
}
