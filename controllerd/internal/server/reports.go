package server

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// answerReport answers a gateway's question for a report in a DescribeCluster request. A reply without the tagged field says that this
// release has no such report.
func (s *Server) answerReport(ctx context.Context, e *commonv1.Envelope, req *kmsg.DescribeClusterRequest) (*commonv1.EnvelopeReply, error) {
	if err := s.mustBeActive(ctx); err != nil {
		return nil, err
	}
	request, _ := report.ParseRequest(report.Field(&req.UnknownTags)) // A request that is malformed has no known name.
	switch request.Name {
	case string(report.Balancer):
		if asked, err := report.Balancer.QueryOf(request); err == nil {
			return s.balancerReport(ctx, e, req, asked)
		}
	case string(report.Pauses):
		row := s.pauses.Read()
		row.Process = metadata.Member{Kind: metadata.Voter, ID: s.Controller.ID}.String()
		return replyWithRow(e, req, row)
	}
	return reply(e, reportResponse(req), 0)
}

func reportResponse(req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.Version = req.Version
	return resp
}

func replyWithRow[T any](e *commonv1.Envelope, req *kmsg.DescribeClusterRequest, row T) (*commonv1.EnvelopeReply, error) {
	body, err := json.Marshal(report.Result[T]{Rows: []T{row}})
	if err != nil {
		return nil, errcode.UnknownServerError.Wrap(err)
	}
	resp := reportResponse(req)
	resp.UnknownTags.Set(report.Tag, body)
	return reply(e, resp, 0)
}
