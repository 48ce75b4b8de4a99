package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestDescribeCluster(t *testing.T) {
	delta, err := metadata.Empty("the-cluster").Apply(1, 1,
		&metarecord.RegisterControllerRecord{ControllerID: 1, EndPoints: []metarecord.Endpoint{{Name: "GRPC", Host: "a", Port: 5}}},
		&metarecord.RegisterControllerRecord{ControllerID: 2},
		&metarecord.RegisterControllerRecord{ControllerID: 3, EndPoints: []metarecord.Endpoint{
			{Name: "GRPC", Host: "c", Port: 5}, {Name: "CONTROLLER", Host: "d", Port: 6},
		}})
	if err != nil {
		t.Fatal(err)
	}
	state := feed.State{Image: delta.Image(), Holder: metalog.Holder{ID: 1, Epoch: 1}}
	describe := func(version int16, kind int8) *kmsg.DescribeClusterResponse {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.Version = version
		req.EndpointType = kind
		return DescribeCluster(req, state)
	}
	for _, c := range []struct {
		version int16
		kind    int8
		want    errcode.Code
	}{{0, 1, errcode.InvalidRequest}, {1, 1, errcode.MismatchedEndpointType}, {1, 2, errcode.None}, {1, 3, errcode.UnsupportedEndpointType}} {
		if resp := describe(c.version, c.kind); errcode.Code(resp.ErrorCode) != c.want {
			t.Errorf("version %d, type %d: got %s; want %s", c.version, c.kind, errcode.Code(resp.ErrorCode).Name(), c.want.Name())
		}
	}
	resp := describe(2, 2)
	if resp.ClusterID != "the-cluster" || resp.ControllerID != 1 || len(resp.Brokers) != 2 || resp.Brokers[0].Host != "a" ||
		resp.Brokers[0].Port != 5 || resp.Brokers[1].Host != "d" || resp.Brokers[1].Port != 6 {
		t.Fatalf("got %+v, want both controllers with their endpoints", resp)
	}
}
