package handler

import (
	"context"
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
)

// ApiVersions (18): which APIs, versions and features there are.
//
// Version 3 tells the client's software, 4 allows feature levels of zero in the response, 5 says which cluster and node the
// client expects (KIP-1242). A version that is not served is answered in version 0 with UNSUPPORTED_VERSION and the versions of
// this API. Unlike a broker of Kafka, a gateway is any node of its cluster, even a fenced one. REBOOTSTRAP_REQUIRED must never
// answer a passing fault: Java's client dies of it if another node's response arrives in the same poll.

// apiVersions is a Handle of its own, since it answers versions that cannot be decoded.
func (h *Handlers) apiVersions(ctx context.Context, r *Request) (*wire.Message, error) {
	row := h.byKey[r.Key]
	if row.Serves(r.Version) {
		return on((*Handlers).apiVersionsFor)(h, ctx, r)
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = int16(errcode.UnsupportedVersion)
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{row.Advertised()}
	m := h.Messages.New(r.CorrelationID, false)
	m.B = resp.AppendTo(m.B)
	return m, nil
}

func (h *Handlers) apiVersionsFor(_ context.Context, r *Request, req *kmsg.ApiVersionsRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrApiVersionsResponse()
	if !validAPIVersions(req) {
		resp.ErrorCode = int16(errcode.InvalidRequest)
		return resp, nil
	}
	img := h.Image()
	if req.Version >= 5 && req.ClusterID != nil {
		if !inCluster(r.Conn, img, *req.ClusterID) || img.Broker(req.NodeID) == nil {
			// Java's client does not close the connection to its group's coordinator after this answer, and never uses it again.
			resp.ErrorCode = int16(errcode.RebootstrapRequired)
			r.CloseReason = errcode.RebootstrapRequired.Err()
			return resp, nil
		}
		r.Conn.NodeID = req.NodeID
	}
	if req.Version >= 3 {
		r.Conn.SoftwareName = req.ClientSoftwareName
		r.Conn.SoftwareVersion = req.ClientSoftwareVersion
		r.Conn.Workarounds.Introduce(req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion)
	}
	for i := range h.apis {
		// Tools cope with an API that a broker lacks, but some give up if one is denied.
		if a := &h.apis[i]; !r.Conn.ForTenants || h.schema().Serves(a.Key) {
			resp.ApiKeys = append(resp.ApiKeys, a.Advertised())
		}
	}
	feature.Advertise(resp, req.Version, img.Features(), img.Offset())
	return resp, nil
}

func validAPIVersions(req *kmsg.ApiVersionsRequest) bool {
	if req.Version >= 5 && (req.ClusterID == nil) != (req.NodeID == -1) {
		return false
	}
	return req.Version < 3 || software.MatchString(req.ClientSoftwareName) && software.MatchString(req.ClientSoftwareVersion)
}

// software matches a valid name or version of a client's software.
var software = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?$`)
