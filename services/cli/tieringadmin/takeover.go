package tieringadmin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"chancery.example/chancery.git/services/lib/clients/tieringclient"
)

// TakeOver makes the instances' cluster the owner of its objects in the store. It fails unless that covers all shards.
func TakeOver(ctx context.Context, out io.Writer, of Instances) error {
	var reports []tieringclient.TakeOverReport
	shards, all := 0, 0
	err := askAll(ctx, of, http.MethodPost, tieringclient.TakeOverPath, nil, func(address string, r tieringclient.TakeOverReport) {
		r.Instance = address
		reports = append(reports, r)
		shards, all = shards+r.Shards, max(all, r.ShardsInAll)
	})
	if err := errors.Join(err, show(out, of, reports, printTakeOvers)); err != nil {
		return err
	}
	if shards < all || all == 0 {
		return fmt.Errorf("%d of %d shards were taken over: name the admin ports of all tiering instances with --admin, "+
			"and try again when none is starting", shards, all)
	}
	return nil
}

func printTakeOvers(out *bufio.Writer, reports []tieringclient.TakeOverReport) {
	for _, r := range reports {
		fmt.Fprintf(out, "%s: took over the objects of %d of %d shards\n", r.Instance, r.Shards, r.ShardsInAll)
		for _, p := range r.Expiring {
			fmt.Fprintln(out, expiring(p))
		}
	}
}
