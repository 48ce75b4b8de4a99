package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/feed"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestNewPartitionsWaitOnlyForTheirOwnTenant(t *testing.T) {
	const prefix = "_t4k3x9q-"
	greedy := &commonv1.Envelope{Listener: "TENANTS", Principal: "User:" + prefix + "admin"}
	creation := func(timeoutMs int32) kmsg.Request {
		return &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 400}}}
	}
	const openTime = 3 * time.Second
	for name, c := range map[string]struct {
		sender    *commonv1.Envelope
		timeoutMs int32
		want      time.Duration
	}{
		"the same tenant":        {greedy, 30_000, openTime},
		"with a short timeout":   {greedy, 5000, 2500 * time.Millisecond},
		"without a timeout":      {greedy, 0, 2 * time.Second},
		"the operator":           {&commonv1.Envelope{Listener: "PLAINTEXT", Principal: "User:admin"}, 30_000, 0},
		"a service in its place": {&commonv1.Envelope{Principal: greedy.Principal}, 30_000, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			delta, err := metadata.Empty("c").Apply(1, 1,
				&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: "prefix", Value: new(prefix)})
			if err != nil {
				t.Fatal(err)
			}
			s := new(Server)
			s.Feed = feed.New()
			s.Feed.Reset(delta.Image(), 1)
			began := time.Now()
			opened := make(chan struct{})
			time.AfterFunc(openTime, func() { close(opened) })
			defer func() { <-opened }()
			s.awaitCreation(t.Context(), greedy, creation(0))(opened)
			end := s.awaitCreation(t.Context(), c.sender, creation(c.timeoutMs))
			end(nil)
			if got := time.Since(began); got != c.want {
				t.Errorf("%s has waited for %s, want %s", name, got, c.want)
			}
		})
	}
}
