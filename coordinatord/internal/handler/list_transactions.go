package handler

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/base/pattern"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// matchTimeout bounds how long a pattern is matched against the transactional ids.
const matchTimeout = 5 * time.Second

// ListTransactions. Version 1 filters by duration, 2 by a pattern of the id. The pattern is matched here, outside the shards' loops.
func (h *Transactions) listTransactions(ctx context.Context, c call, req *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListTransactionsResponse()
	command := &txn.List{ProducerIDs: slices.Sorted(slices.Values(req.ProducerIDFilters)), LongerThanMs: -1, ByState: len(req.StateFilters) > 0}
	command.Tenant = tenant.PrefixOfPrincipal(c.envelope.GetPrincipal())
	for _, s := range req.StateFilters {
		if !txn.KnownState(s) {
			r.UnknownStateFilters = append(r.UnknownStateFilters, s)
		} else if !slices.Contains(command.States, s) {
			command.States = append(command.States, s)
		}
	}
	if req.Version >= 1 {
		command.LongerThanMs = req.DurationFilterMillis
	}
	replies, err := h.shards.DoAllTransactions(ctx, c.envelope.GetMetadataOffset(), command)
	if err != nil {
		if elsewhere(ctx, err) {
			return nil, err
		}
		r.ErrorCode = int16(errcode.Of(err))
		return r, nil
	}
	var all []txn.Listed
	for _, reply := range replies {
		list, _ := reply.([]txn.Listed)
		all = append(all, list...)
	}
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		all, err = matching(ctx, *p, command.Tenant, all)
		if err != nil {
			return &kmsg.ListTransactionsResponse{ErrorCode: int16(errcode.InvalidRegularExpression)}, ctx.Err()
		}
	}
	for _, t := range all {
		r.TransactionStates = append(r.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
			TransactionalID: t.ID, ProducerID: t.ProducerID, TransactionState: t.State,
		})
	}
	return r, nil
}

// matching keeps the transactions whose whole id, as its tenant knows it, matches an expression.
func matching(ctx context.Context, expression string, owner tenant.Prefix, list []txn.Listed) ([]txn.Listed, error) {
	if err := pattern.Check(expression); err != nil {
		return nil, err
	}
	p, err := pattern.Whole(expression)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, matchTimeout)
	defer cancel()
	kept := list[:0]
	for _, t := range list {
		matched, err := p.Match(ctx, owner.Cut(t.ID))
		if err != nil {
			return nil, err
		}
		if matched {
			kept = append(kept, t)
		}
	}
	return kept, nil
}
