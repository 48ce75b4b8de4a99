package gateway

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

// filePasswords is this gateway's part of report.FilePasswords.
func (g *Gateway) filePasswords(_ context.Context, q report.UserQuery) (out report.Result[report.FilePassword]) {
	for _, l := range g.listeners.Locals() {
		if l.HasPlainPassword(q.User) {
			out.Rows = append(out.Rows, report.FilePassword{Listener: l.Name()})
		}
	}
	return out
}
