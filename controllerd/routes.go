package controllerd

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"chancery.example/chancery.git/services/access/adminport"
)

// A controller's routes on the admin port.
const (
	BackupPath = "/controller/backup"
	JoinPath   = "/controller/join"
	// RouteTimeout bounds a call, including the time for a new voter to catch up.
	RouteTimeout = time.Minute
)

// OfferRoutes adds the controller's routes to the admin port.
func (s *Server) OfferRoutes(admin *adminport.Server) {
	route := func(pattern string, call func(context.Context, url.Values) (any, error)) {
		admin.Handle(pattern, adminport.Operate, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), RouteTimeout)
			defer cancel()
			result, err := call(ctx, r.URL.Query())
			if err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(result) // The caller notices a truncated response.
		})
	}
	// A POST from a web page always has an Origin header, which the admin port refuses. A GET need not, and this has credentials.
	route("POST "+BackupPath, func(ctx context.Context, _ url.Values) (any, error) { return s.Backup(ctx) })
	route("POST "+JoinPath, func(ctx context.Context, q url.Values) (any, error) {
		return struct{}{}, s.Join(ctx, q.Get("replace") == "true")
	})
}
