package syncer

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/mirroring/internal/jobs"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	// answerTime lets an answer reach the gateway before that gives up.
	answerTime = reportrpc.Timeout - time.Second/2
	// abandonTime ends a check for which nobody asks any more.
	abandonTime = 2 * reportrpc.Timeout
	maxChecks   = 16
)

// proposed returns a worker for dry runs of a query's link.
func (s *Syncer) proposed(q report.ProposedLinkQuery) (*worker, error) {
	if q.ProposedLink == nil {
		return nil, errors.New("there is no link to check")
	}
	link := *q.ProposedLink
	link.Prefix = ""
	if link.Tenant != "" {
		t := s.cluster.Metadata.Image().Tenants().Named(link.Tenant)
		if t == nil {
			return nil, errors.New("the mirroring instance does not know the tenant yet")
		}
		link.Prefix = t.Prefix
	}
	return newWorker(s, &link, true), nil
}

func unusable[T any](err error) report.Result[T] {
	sentence := "The source cannot be used: " + strings.TrimSuffix(err.Error(), ".") + "."
	// A connection is reset if a request reaches it just as it is closed.
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		sentence += " It has hung up, as a listener for tenants does on the operator, or one with another security.protocol than the credentials'."
	}
	return report.Lacking[T](sentence)
}

func (s *Syncer) check(ctx context.Context, q report.ProposedLinkQuery) report.Result[report.Round] {
	w, err := s.proposed(q)
	if err != nil {
		return unusable[report.Round](err)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	// The dry run of a distant or busy source takes longer than a report may.
	round, err := s.checks.Await(ctx, mirror.Encode(w.first), w.dryRun)
	if errors.Is(err, jobs.ErrUnfinished) {
		round = report.Round{Link: w.first.Name, Unfinished: true}
	} else if err != nil {
		return unusable[report.Round](err)
	}
	return report.Result[report.Round]{Rows: []report.Round{round}}
}
