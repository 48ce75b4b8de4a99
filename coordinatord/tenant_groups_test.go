package coordinatord

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

func TestTenantGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefix = "_t4k3x9q-"
		config := func(key, value string) metarecord.Record {
			return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: key, Value: &value}
		}
		delta, err := metadata.Empty("cluster").Apply(1, 1, config("prefix", prefix), config("max.groups", "1"))
		if err != nil {
			t.Fatal(err)
		}
		image := delta.Image()
		meter := tenantusage.NewMeter(tenantusage.Config{
			Image: func() metadata.Reader { return image }, Logger: slog.New(slog.DiscardHandler),
			Report: func(_ context.Context, r *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
				return &controllerv1.ReportTenantsResponse{Totals: r.Levels}, nil
			},
		})
		meter.Start(t.Context())
		defer meter.Stop(t.Context())
		groups := &tenantGroups{meter: meter, references: map[string]int{}, admitting: map[string]chan struct{}{}}
		done := make(chan struct{})
		shard := &shardGroups{all: groups, done: func() <-chan struct{} { return done }}
		admit := func(id string, loaded func() error, want errcode.Code) {
			if err := groups.admit(t.Context(), prefix+id, loaded); errcode.Of(err) != want {
				t.Errorf("group %s: got %v, want %v", id, err, want)
			}
		}
		serving := func() error { return nil }

		var members sync.WaitGroup
		for range 5 {
			members.Go(func() { admit("joined together", serving, errcode.None) })
		}
		members.Wait()
		shard.update(prefix+"joined together", true)
		for range 5 {
			groups.release(prefix + "joined together")
		}
		admit("one too many", serving, errcode.PolicyViolation)
		admit("not loaded yet", func() error { return errcode.CoordinatorLoadInProgress.Err() }, errcode.CoordinatorLoadInProgress)
		admit("just loaded", func() error { shard.update(prefix+"just loaded", true); return nil }, errcode.None)
		groups.release(prefix + "just loaded")
		close(done)
		synctest.Wait()
		admit("never created", serving, errcode.None)
		groups.release(prefix + "never created")
		if got := meter.Of(prefix).Used(tenant.Groups); got != 0 || len(groups.references) != 0 {
			t.Errorf("got %d groups and the references %v, want none", got, groups.references)
		}
	})
}
