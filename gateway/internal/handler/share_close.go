package handler

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/workers"
)

// releaseShareSession releases the locks of a session if it is closed.
func (h *Handlers) releaseShareSession(ctx context.Context, ref sharesession.Ref, closedByGateway bool) {
	workers.Each(len(ref.Release), maxFanOut, func(i int) {
		req := &storagev1.ShareAcknowledgeRequest{Session: h.lockOwner(ref), CloseSession: true, ClosedByGateway: closedByGateway}
		h.sendShareAcknowledge(ctx, nil, ref.Release[i], req, shareReleaseTimeout)
	})
}

// Disconnected ends the share sessions of a connection whose requests have all ended.
func (h *Handlers) Disconnected(ctx context.Context, conn *inbound.Conn, closedByGateway bool) {
	for _, ref := range h.shareSessions.Disconnect(&conn.Shares) {
		h.releaseShareSession(ctx, ref, closedByGateway)
	}
}

// MayHoldLocks reports whether any of the paused sessions may hold a record lock. Only the leaders know, because locks expire there,
// and acknowledgements and renewals can pass through another gateway.
func (h *Handlers) MayHoldLocks(ctx context.Context, sessions []sharesession.Ref) bool {
	for _, ref := range sessions {
		for _, id := range ref.Release {
			if node := h.Image().Broker(id); node == nil || node.Fenced {
				continue // Its locks have ended with its leaderships.
			}
			req := &storagev1.ShareAcknowledgeRequest{Session: h.lockOwner(ref), CheckLocks: true}
			resp := h.sendShareAcknowledge(ctx, nil, id, req, shareReleaseTimeout)
			if resp == nil || resp.GetHoldsLocks() {
				return true
			}
		}
	}
	return false
}
