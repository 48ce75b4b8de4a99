package console

import (
	"net/http"
	"strings"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
)

const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// access is what a route needs besides the user's Kafka rights.
type access int

const (
	reads access = iota
	readsRecords
	changes
	public
)

type route struct {
	methods, path, section string
	access                 access
	handle                 func(*request) (*page, error)
}

func routes() []route {
	const get, post, form = "GET", "POST", "GET POST"
	return []route{
		{form, "/login", "", public, login},
		{get, signOnPath, "", public, beginSignOn},
		{get, callbackPath, "", public, finishSignOn},
		{post, "/logout", "", public, logout},
		{get, "/", "", reads, notFound},
		{get, "/jump", "", reads, jump},
		{get, "/{$}", "health", reads, health},
		{get, "/topics", "topics", reads, topics},
		{form, "/new-topic", "topics", changes, createTopic},
		{get, "/topics/{topic}", "topics", reads, ofTopic("topic", topicOverview)},
		{get, "/topics/{topic}/records", "topics", readsRecords, ofTopic("records", searchRecords)},
		{get, "/topics/{topic}/records/{partition}/{offset}", "topics", readsRecords, ofTopic("record", showRecord)},
		{form, "/topics/{topic}/records/{partition}/{offset}/resend", "topics", changes, ofTopic("resend", resendRecord)},
		{get, "/topics/{topic}/records/export", "topics", readsRecords, exportRecords},
		{form, "/topics/{topic}/records/protos", "topics", readsRecords, ofTopic("protos", uploadProtos)},
		{get, "/topics/{topic}/latest", "topics", readsRecords, ofTopic("latest", latestPerKey)},
		{get, "/topics/{topic}/usage", "topics", reads, ofTopic("topic-usage", topicUsage)},
		{get, "/topics/{topic}/settings", "topics", reads, ofTopic("topic-settings", topicSettings)},
		{form, "/topics/{topic}/send", "topics", changes, ofTopic("send", sendRecord)},
		{form, "/topics/{topic}/grow", "topics", changes, ofTopic("grow", growTopic)},
		{form, "/topics/{topic}/empty", "topics", changes, emptyTopic},
		{form, "/topics/{topic}/delete", "topics", changes, deleteTopic},
		{get, "/schemas", "schemas", reads, subjects},
		{get, "/schemas/subject", "schemas", reads, subject},
		{get, "/groups", "groups", reads, groups},
		{get, "/groups/{group}", "groups", reads, group},
		{get, resetRoute, "groups", changes, previewReset},
		{post, resetRoute, "groups", changes, applyReset},
		{form, "/groups/{group}/delete", "groups", changes, deleteGroup},
		{get, "/transactions", "transactions", reads, transactions},
		{form, "/transactions/terminate", "transactions", changes, terminateTransaction},
		{form, "/transactions/abort/{topic}/{partition}/{offset}", "transactions", changes, abortTransaction},
		{get, "/gateways", "gateways", reads, gateways},
		{get, "/nodes", "nodes", reads, nodes},
		{post, "/nodes/elect", "nodes", changes, electLeaders},
		{get, "/balance", "balance", reads, balancer},
		{post, "/balance/pause", "balance", changes, pauseBalancer},
		{post, "/balance/resume", "balance", changes, resumeBalancer},
		{get, "/tiering", "tiering", reads, tiering},
		{get, "/tiering/{topic}", "tiering", reads, tieredPartitions},
		{get, "/recovery", "recovery", reads, recoveryPoints},
		{get, "/recovery/topic", "recovery", reads, restorableTopic},
		{get, "/mirrors", "mirrors", reads, mirrors},
		{get, "/mirrors/{topic}", "mirrors", reads, mirrorPartitions},
		{post, "/mirrors/{topic}/pause", "mirrors", changes, changeMirror(mirror.Pause, "The mirror is paused.")},
		{post, "/mirrors/{topic}/resume", "mirrors", changes, changeMirror(mirror.Resume, "The mirror has resumed.")},
		{get, "/zones", "zones", reads, zones},
		{get, "/settings", "settings", reads, clusterSettings},
		{form, "/settings/edit", "", changes, editSetting},
		{get, "/connections", "connections", reads, connections},
		{get, "/quotas", "quotas", reads, quotas},
		{form, "/quotas/edit", "quotas", changes, editQuota},
		{get, "/tenants", "tenants", reads, tenants},
		{form, "/tenants/new", "tenants", changes, createTenant},
		{form, "/tenants/{tenant}/limits", "tenants", changes, ofTenant(editLimits)},
		{form, "/tenants/{tenant}/suspend", "tenants", changes, ofTenant(suspendTenant)},
		{post, "/tenants/{tenant}/resume", "tenants", changes, ofTenant(resumeTenant)},
		{form, "/tenants/{tenant}/share", "tenants", changes, ofTenant(shareTopic)},
		{form, "/tenants/{tenant}/unshare", "tenants", changes, ofTenant(unshareTopic)},
		{get, "/acls", "access", reads, acls},
		{form, "/acls/edit", "access", changes, editACL},
		{form, "/acls/delete", "access", changes, deleteACL},
		{get, "/users", "users", reads, users},
		{form, "/users/new", "users", changes, createUser},
		{form, "/users/password", "users", changes, changePassword},
		{form, "/users/delete", "users", changes, deleteUser},
		{get, "/runbooks", "runbooks", reads, manual},
		{get, "/runbooks/{page}", "runbooks", reads, manualPage},
	}
}

// ChangingPaths returns the paths of the forms that change something, for the test that sends each.
func ChangingPaths() []string {
	return lists.Pick(routes(), func(rt route) (string, bool) {
		return rt.path, rt.access == changes && strings.Contains(rt.methods, http.MethodPost)
	})
}

func notFound(*request) (*page, error) {
	return nil, refuse(http.StatusNotFound, "The console has no page at this address.")
}

func (c *Console) handler(at *site) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /static/", serveStatic)
	if at.kafka.ForTenants() {
		mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) { c.deps.TenantMetrics(at.kafka, c.originOf(r), w, r) })
	}
	for _, rt := range routes() {
		for method := range strings.FieldsSeq(rt.methods) {
			mux.Handle(method+" "+rt.path, c.serve(at, rt))
		}
	}
	sameOrigin := http.NewCrossOriginProtection().Handler(c.base.strip(mux))
	open := at.kafka.Open()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentPolicy)
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "strict-origin")
		header.Set("Cache-Control", "no-store")
		switch dest := r.Header.Get("Sec-Fetch-Dest"); {
		case open && !listener.IsLoopback(r.Host):
			// Any web site can make its own name resolve to loopback (DNS rebinding).
			http.Error(w, "This console has no authentication, so it answers only at localhost or a loopback address.", http.StatusMisdirectedRequest)
		case r.Header.Get("Sec-Fetch-Site") == "cross-site" && dest != "document":
			// Another site cannot read a response, but it could time a search.
			http.Error(w, "Other sites may link to the console, but not embed or fetch it.", http.StatusForbidden)
		default:
			sameOrigin.ServeHTTP(w, r)
		}
	})
}
