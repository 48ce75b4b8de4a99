package console

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
)

// SignOuts is the report by which gateways exchange sign-outs. It is not offered to clients.
const SignOuts report.Kind[report.Query, SignOut] = "console-sign-outs"

const (
	signOutPollInterval = 5 * time.Second
	maxSignedOutUsers   = 5000
)

// SignOut revokes a session and the same user's earlier ones. That takes one entry however often the user signs out, and covers the
// cookies that single sign-on has replaced.
type SignOut struct {
	Principal    string    `json:"principal"`
	SessionBegan time.Time `json:"session_began"`
	// Expires is when those sessions have timed out anyway.
	Expires time.Time `json:"expires"`
}

// signOuts holds each user's latest sign-out.
type signOuts struct {
	mu          sync.Mutex
	byPrincipal map[string]SignOut
}

// merge adds sign-outs, drops the expired ones, and reports whether there was room for all.
func (s *signOuts) merge(now time.Time, added ...SignOut) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPrincipal == nil {
		s.byPrincipal = map[string]SignOut{}
	}
	maps.DeleteFunc(s.byPrincipal, func(_ string, out SignOut) bool { return now.After(out.Expires) })
	complete := true
	for _, out := range added {
		switch old, known := s.byPrincipal[out.Principal]; {
		case now.After(out.Expires):
		case !known && len(s.byPrincipal) >= maxSignedOutUsers:
			complete = false
		case !known || out.SessionBegan.After(old.SessionBegan):
			s.byPrincipal[out.Principal] = out
		}
	}
	return complete
}

func (s *signOuts) revoked(principal string, sessionBegan time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out, known := s.byPrincipal[principal]
	return known && !sessionBegan.After(out.SessionBegan)
}

// SignOuts returns this gateway's part of the report. It includes those learned from other gateways, so that they survive a rolling
// restart.
func (c *Console) SignOuts(context.Context, report.Query) report.Result[SignOut] {
	c.signOuts.mu.Lock()
	defer c.signOuts.mu.Unlock()
	return report.Result[SignOut]{Rows: slices.Collect(maps.Values(c.signOuts.byPrincipal))}
}

// pollSignOuts runs in the background, so that pages never wait for an unreachable gateway.
func (c *Console) pollSignOuts(ctx context.Context) {
	for err := ctx.Err(); err == nil; err = lifecycle.Sleep(ctx, signOutPollInterval) {
		c.signOuts.merge(c.deps.Now(), c.deps.GatherSignOuts(ctx)...)
	}
}
