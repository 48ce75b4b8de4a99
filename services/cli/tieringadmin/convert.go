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

// Convert lets the instances' cluster keep the metadata of old segments in the store. One instance is enough to ask.
func Convert(ctx context.Context, out io.Writer, of Instances) error {
	var reports []tieringclient.ConvertReport
	err := askAll(ctx, of, http.MethodPost, tieringclient.ConvertPath, nil, func(_ string, r tieringclient.ConvertReport) {
		reports = append(reports, r)
	})
	return errors.Join(err, show(out, of, reports, printConversion))
}

func printConversion(out *bufio.Writer, reports []tieringclient.ConvertReport) {
	switch {
	case len(reports) == 0:
	case reports[0].Already:
		fmt.Fprintln(out, "The cluster is already converted.")
	default:
		fmt.Fprintln(out, "The cluster is converted. Its tiering instances now move the metadata of old segments into the object store.")
	}
}

// PreviewConvert only checks that the instances answer. They decide during the conversion whether all are new enough.
func PreviewConvert(ctx context.Context, out io.Writer, of Instances) error {
	if err := of.Answer(ctx); err != nil {
		return err
	}
	return show(out, of, nil, func(out *bufio.Writer, _ []tieringclient.ConvertReport) {
		fmt.Fprintln(out, "The cluster would be converted, unless it is already.")
	})
}
