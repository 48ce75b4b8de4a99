package controllerd

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"chancery.example/chancery.git/services/access/adminport"
)

// A controller's routes on the admin port.
const (
	BackupPath = "/controller/backup"
	JoinPath   = "/controller/join"
	// PasswordPath takes the user as a parameter, and the password as the body.
	PasswordPath = "/controller/password"
	// RouteTimeout bounds a call, including the time for a new voter to catch up.
	RouteTimeout = time.Minute
)

// OfferRoutes adds the controller's routes to the admin port.
func (s *Server) OfferRoutes(admin *adminport.Server) {
	route := func(pattern string, need adminport.Right, call func(context.Context, *http.Request) (any, error)) {
		admin.Handle(pattern, need, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), RouteTimeout)
			defer cancel()
			result, err := call(ctx, r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(result) // The caller notices a truncated response.
		})
	}
	// A POST from a web page always has an Origin header, which the admin port refuses. A GET need not, and this has credentials.
	route("POST "+BackupPath, adminport.Operate, func(ctx context.Context, _ *http.Request) (any, error) { return s.Backup(ctx) })
	route("POST "+JoinPath, adminport.Operate, func(ctx context.Context, r *http.Request) (any, error) {
		return struct{}{}, s.Join(ctx, r.URL.Query().Get("replace") == "true")
	})
	route("POST "+PasswordPath, adminport.Administer, func(ctx context.Context, r *http.Request) (any, error) {
		password, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxPasswordBytes))
		if err != nil {
			return nil, err
		}
		return struct{}{}, s.setPassword(ctx, r.URL.Query().Get("user"), string(password))
	})
}
