package tieringadmin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

func previewTakeOver(ctx context.Context, of Instances) ([]tieringclient.TakeOverReport, error) {
	var reports []tieringclient.TakeOverReport
	err := askAll(ctx, of, http.MethodGet, tieringclient.TakeOverPath, nil, func(address string, r tieringclient.TakeOverReport) {
		r.Instance = address
		reports = append(reports, r)
	})
	return reports, err
}

// PreviewTakeOver prints what a take-over would delete.
func PreviewTakeOver(ctx context.Context, out io.Writer, of Instances) error {
	reports, err := previewTakeOver(ctx, of)
	return errors.Join(err, show(out, of, reports, printPreviews))
}

func printPreviews(out *bufio.Writer, reports []tieringclient.TakeOverReport) {
	for _, r := range reports {
		if r.Points != "" {
			fmt.Fprintf(out, "Warning: %s.\n", r.Points)
		}
		for _, p := range r.Expiring {
			fmt.Fprintln(out, expiring(p))
		}
		fmt.Fprintf(out, "%s: nothing was taken over\n", r.Instance)
	}
}

// TakeOver makes the instances' cluster the owner of its objects in the store. It fails unless that covers all shards.
// If the former owner has recovery points, it first calls warn, whose error stops it.
func TakeOver(ctx context.Context, out io.Writer, of Instances, warn func(text string) error) error {
	previews, _ := previewTakeOver(ctx, of) // The take-over meets any failure again.
	for _, r := range previews {
		if r.Points == "" {
			continue
		}
		if err := warn(r.Points); err != nil {
			return err
		}
	}
	var reports []tieringclient.TakeOverReport
	shards := 0
	all := 0
	err := askAll(ctx, of, http.MethodPost, tieringclient.TakeOverPath, nil, func(address string, r tieringclient.TakeOverReport) {
		r.Instance = address
		reports = append(reports, r)
		shards += r.Shards
		all = max(all, r.ShardsInAll)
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
