package tieringadmin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// UnblockOptions say how far Unblock goes. Without Execute it changes nothing.
type UnblockOptions struct{ DiscardPoints, Execute bool }

// Unblock lets the instances delete from a store that takes no uploads. Nothing changes unless all of them agree to it.
func Unblock(ctx context.Context, out io.Writer, of Instances, o UnblockOptions) error {
	q := url.Values{tieringclient.DiscardPointsParameter: {strconv.FormatBool(o.DiscardPoints)}}
	reports, err := askToUnblock(ctx, of, http.MethodGet, q)
	if err != nil {
		return err
	}
	isWriter := func(r tieringclient.UnblockReport) bool { return r.DiscardsPoints }
	if o.DiscardPoints && !slices.ContainsFunc(reports, isWriter) {
		return errors.New("no instance writes recovery points; leave out --discard-recovery-points")
	}
	if !o.Execute {
		return show(out, of, reports, printUnblockPreviews)
	}
	reports, err = askToUnblock(ctx, of, http.MethodPost, q)
	if i := slices.IndexFunc(reports, isWriter); i >= 0 {
		q = url.Values{tieringclient.DiscardedAtParameter: {reports[i].DiscardedAt.Format(time.RFC3339Nano)}}
		_, untold := askToUnblock(ctx, of, http.MethodPost, q)
		err = errors.Join(err, untold)
	}
	return errors.Join(err, show(out, of, reports, printUnblocked))
}

func askToUnblock(ctx context.Context, of Instances, method string, q url.Values) ([]tieringclient.UnblockReport, error) {
	var reports []tieringclient.UnblockReport
	shards := 0
	all := 0
	err := askAll(ctx, of, method, tieringclient.UnblockPath, q, func(address string, r tieringclient.UnblockReport) {
		r.Instance = address
		reports = append(reports, r)
		shards += r.Shards
		all = max(all, r.ShardsInAll)
	})
	if err == nil && (shards != all || all == 0) {
		err = fmt.Errorf("the instances have %d of %d shards: name the admin port of each tiering instance once with --admin, "+
			"and try again when none is starting", shards, all)
	}
	return reports, err
}

func printUnblockPreviews(out *bufio.Writer, reports []tieringclient.UnblockReport) {
	for _, r := range reports {
		fmt.Fprintf(out, "%s: %d of %d shards are blocked, because the store refuses their claims\n", r.Instance, r.Blocked, r.Shards)
		if r.DiscardsPoints {
			fmt.Fprintf(out, "%s: would delete all recovery points (%d); nothing can be restored until a new one is complete\n", r.Instance, r.Points)
		}
	}
	fmt.Fprintln(out, "Nothing was changed. If this cluster is not a copy of another one's disks, repeat the command with --execute.")
}

func printUnblocked(out *bufio.Writer, reports []tieringclient.UnblockReport) {
	for _, r := range reports {
		fmt.Fprintf(out, "%s: unblocked %d of %d shards\n", r.Instance, r.Blocked, r.Shards)
		if r.DiscardsPoints {
			fmt.Fprintf(out, "%s: deleted all recovery points (%d)\n", r.Instance, r.Points)
		}
	}
}
