package tiering

import (
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/fsck"
)

// Offer registers the routes that the command line uses on an admin port.
func (s *Server) Offer(a *adminport.Server) {
	a.Handle("GET "+tieringclient.StatusPath, adminport.Observe, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, s.status.Partitions(), nil)
	})
	a.Handle("GET "+tieringclient.CheckPath, adminport.Inspect, func(w http.ResponseWriter, r *http.Request) {
		s.check(w, r, tieringclient.CheckOptions{})
	})
	a.Handle("POST "+tieringclient.CheckPath, adminport.Operate, func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		s.check(w, r, tieringclient.CheckOptions{
			Repair: q.Get("repair") == "true", ForgetMissing: q.Get("forget-missing") == "true",
			ForgetDamaged: q.Get("forget-damaged") == "true", ForgetOrphans: q.Get("forget-orphans") == "true",
			AcceptOlder: q.Get("accept-older") == "true",
		})
	})
	a.Handle("GET "+tieringclient.ProgressPath, adminport.Inspect, func(w http.ResponseWriter, r *http.Request) {
		respond(w, s.fsck.Progress(r.URL.Query().Get("id")), nil)
	})
	a.Handle("GET "+tieringclient.TakeOverPath, adminport.Inspect, func(w http.ResponseWriter, r *http.Request) {
		report, err := s.takeover.PreviewTakeOver(r.Context())
		respond(w, report, err)
	})
	a.Handle("POST "+tieringclient.TakeOverPath, adminport.Operate, func(w http.ResponseWriter, r *http.Request) {
		report, err := s.takeover.TakeOver(r.Context())
		respond(w, report, err)
	})
	a.Handle("GET "+tieringclient.UnblockPath, adminport.Inspect, func(w http.ResponseWriter, r *http.Request) {
		report, err := s.takeover.PreviewUnblock(r.Context(), r.URL.Query())
		respond(w, report, err)
	})
	a.Handle("POST "+tieringclient.UnblockPath, adminport.Operate, func(w http.ResponseWriter, r *http.Request) {
		report, err := s.takeover.Unblock(r.Context(), r.URL.Query())
		respond(w, report, err)
	})
	a.Handle("POST "+tieringclient.ConvertPath, adminport.Operate, func(w http.ResponseWriter, _ *http.Request) {
		var err error
		if !clustersettings.IsConverted(s.view.Applied()) {
			err = errors.New("the cluster is not converted yet; the active controller does that by itself once it has this release")
		}
		respond(w, &tieringclient.ConvertReport{Already: true}, err)
	})
}

func (s *Server) check(w http.ResponseWriter, r *http.Request, o tieringclient.CheckOptions) {
	q := r.URL.Query()
	o.OlderThan = fsck.SweepAge
	o.Verify = q.Get("verify") == "true"
	o.ID = q.Get("id")
	o.Topics = q["topic"]
	o.FormerPrefixes = q["former-prefix"]
	if text := q.Get("older-than"); text != "" {
		d, err := time.ParseDuration(text)
		if err != nil || d < 0 {
			http.Error(w, "older-than is "+text+": expected a time such as 24h", http.StatusBadRequest)
			return
		}
		o.OlderThan = d
	}
	report, err := s.fsck.Check(r.Context(), o)
	respond(w, report, err)
}

func respond(w http.ResponseWriter, v any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	// Ignore write errors: the client has disconnected.
	_ = json.NewEncoder(w).Encode(v)
}
