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

// Convert confirms that the instances' cluster keeps the metadata of old segments in the store. One instance is enough to ask.
func Convert(ctx context.Context, out io.Writer, of Instances) error {
	var reports []tieringclient.ConvertReport
	err := askAll(ctx, of, http.MethodPost, tieringclient.ConvertPath, nil, func(_ string, r tieringclient.ConvertReport) {
		reports = append(reports, r)
	})
	return errors.Join(err, show(out, of, reports, printConversion))
}

func printConversion(out *bufio.Writer, reports []tieringclient.ConvertReport) {
	if len(reports) > 0 {
		fmt.Fprintln(out, "The cluster is already converted.")
	}
}

// PreviewConvert only checks that the instances answer.
func PreviewConvert(ctx context.Context, out io.Writer, of Instances) error {
	if err := of.Answer(ctx); err != nil {
		return err
	}
	return show(out, of, nil, func(out *bufio.Writer, _ []tieringclient.ConvertReport) {
		fmt.Fprintln(out, "Nothing would change, because the controller converts a cluster by itself.")
	})
}
