package tieringadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"chancery.example/chancery.git/services/lib/clients/tieringclient"
)

// TakeOver makes the instances' cluster the owner of its objects in the store. It fails unless that covers all shards.
func TakeOver(ctx context.Context, out io.Writer, of Instances) error {
	reports := []tieringclient.TakeOverReport{}
	var errs []error
	shards, all := 0, 0
	for _, address := range of.Addresses {
		var r tieringclient.TakeOverReport
		if err := of.ask(ctx, http.MethodPost, address, tieringclient.TakeOverPath, nil, &r); err != nil {
			errs = append(errs, err)
			continue
		}
		r.Instance = address
		reports = append(reports, r)
		shards, all = shards+r.Shards, max(all, r.ShardsInAll)
		if !of.JSON {
			fmt.Fprintf(out, "%s: took over the objects of %d of %d shards\n", address, r.Shards, r.ShardsInAll)
			for _, p := range r.Expiring {
				fmt.Fprintln(out, expiring(p))
			}
		}
	}
	if of.JSON {
		errs = append(errs, json.NewEncoder(out).Encode(reports))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if shards < all || all == 0 {
		return fmt.Errorf("%d of %d shards were taken over: name the admin ports of all tiering instances with --admin, "+
			"and try again when none is starting", shards, all)
	}
	return nil
}
