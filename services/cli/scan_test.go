package cli_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/testkit"
)

func TestAScanOnAllCoresEmitsAndCountsTheSame(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	shell := testkit.NewShell(t, all.Bootstrap)
	// Each partition takes several fetches, and every seventh record lacks the filter's field.
	const records = `seq 8000 | awk '{printf "%d:{\"%s\":%d,\"pad\":\"%0999d\"}\n", $1, $1 % 7 ? "n" : "m", $1, 0}'`
	expect(t, shell, "chancery topics create t -p 3 && "+records+" | chancery produce t --key-separator :", "t:2")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap))
	check(t, err)
	defer client.Close()
	filter, err := browse.NewFilter("record.value.n % 2 == 0", "")
	check(t, err)
	errFull := errors.New("full")
	for _, c := range []struct{ limit, failAt int }{{0, -1}, {3000, -1}, {0, 2000}} {
		scan := func(prepare func(context.Context, *browse.Record)) (seen []string, _ browse.Progress) {
			q := browse.Query{Topic: "t", Filter: filter, MaxRecords: int64(c.limit), Prepare: prepare}
			p, err := browse.Scan(t.Context(), client, q, func(r *browse.Record) error {
				if len(seen) == c.failAt {
					return errFull
				}
				seen = append(seen, fmt.Sprint(r.Partition, r.Offset, r.DecodedValue(t.Context()).Text))
				return nil
			})
			if !errors.Is(err, errFull) {
				check(t, err)
			}
			return seen, p
		}
		want, wantProgress := scan(nil)
		got, progress := scan(func(ctx context.Context, r *browse.Record) { r.DecodedValue(ctx) })
		if len(got) < 2000 || !slices.Equal(got, want) || !reflect.DeepEqual(progress, wantProgress) {
			t.Errorf("%+v: got %d records and %+v, want the same %d and %+v", c, len(got), progress, len(want), wantProgress)
		}
	}
}
