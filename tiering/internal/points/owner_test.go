package points

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

// failingOwner gives an error until some time.
type failingOwner struct {
	Owner
	err   error
	until time.Time
}

func (o failingOwner) MayWrite(context.Context) error {
	if time.Now().Before(o.until) {
		return o.err
	}
	return nil
}

func TestTheCheckOfTheClaimOutlastsThrottling(t *testing.T) {
	throttled := &objectstore.Error{Kind: objectstore.ErrThrottled, Op: "get"}
	for name, c := range map[string]struct {
		err   error
		lasts time.Duration
		want  error
	}{
		"a brief spell": {throttled, 10 * time.Second, nil},
		"an outage":     {throttled, time.Minute, objectstore.ErrThrottled},
		"another owner": {ownership.ErrRefused, time.Millisecond, ownership.ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWriter(new(Env), failingOwner{err: c.err, until: time.Now().Add(c.lasts)}, nil)
				if err := w.mayWrite(t.Context(), metadata.Empty("cluster")); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
