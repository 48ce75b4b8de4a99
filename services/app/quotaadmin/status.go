// Package quotaadmin asks the admin ports of gateways who is throttled, or would be, and prints the answer. It must never change
// a quota.
package quotaadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"chancery.example/chancery.git/services/lib/clientquota"
	"chancery.example/chancery.git/services/lib/clients/adminclient"
)

const requestTimeout = 30 * time.Second

// Options select the gateways, the clients and the output format.
type Options struct {
	// Addresses are the admin ports, as host:port.
	Addresses            []string
	Keystore, Truststore string
	JSON                 bool
	// User and ClientID are nil if not given.
	User, ClientID *string
}

// ask returns the responses of the gateways that answer, and the errors of the rest.
func ask[T any](ctx context.Context, o Options, path string, q url.Values) (all []T, err error) {
	client := adminclient.Client{Of: "a gateway", Keystore: o.Keystore, Truststore: o.Truststore}
	for _, address := range slices.Compact(slices.Sorted(slices.Values(o.Addresses))) {
		var one T
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		if failed := client.Ask(ctx, http.MethodGet, address, path, q, &one); failed != nil {
			err = errors.Join(err, failed)
		} else {
			all = append(all, one)
		}
		cancel()
	}
	return all, err
}

// Status prints the quotas in use, the most recently throttled first.
func Status(ctx context.Context, out io.Writer, o Options) error {
	q := url.Values{}
	if o.User != nil {
		q.Set("user", *o.User)
	}
	if o.ClientID != nil {
		q.Set("client-id", *o.ClientID)
	}
	responses, err := ask[[]clientquota.Status](ctx, o, clientquota.StatusPath, q)
	all := append([]clientquota.Status{}, slices.Concat(responses...)...)
	slices.SortStableFunc(all, func(a, b clientquota.Status) int {
		return cmp.Or(b.LastThrottled.Compare(a.LastThrottled), cmp.Compare(a.Clients, b.Clients), cmp.Compare(a.Quota, b.Quota))
	})
	if o.JSON {
		return errors.Join(err, json.NewEncoder(out).Encode(all))
	}
	if len(all) == 0 {
		if err == nil {
			fmt.Fprintln(out, "No quota applies to a matching client that is connected or was throttled in the last hour.")
		}
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GATEWAY\tCLIENTS\tQUOTA\tSET ON\tLIMIT\tRATE\tCLUSTER RATE\tCONNECTIONS\tLAST THROTTLE\tTOTAL WAIT")
	for _, s := range all {
		rate, clusterRate, last := "-", "-", "never"
		if s.Quota != clientquota.ControllerMutationRate {
			if rate = number(s.Rate); s.Scope == "cluster" {
				clusterRate = number(s.ClusterRate)
			}
		}
		if !s.LastThrottled.IsZero() {
			last = fmt.Sprintf("%d ms, %s ago", s.ThrottleMs, max(0, time.Since(s.LastThrottled)).Round(time.Second))
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%s\t%.1fs\n",
			s.Gateway, s.Clients, s.Quota, s.Entity, number(s.Limit), rate, clusterRate, s.Connections, last, s.ThrottledSeconds)
	}
	return errors.Join(err, w.Flush())
}

func number(v float64) string {
	if v >= 1000 {
		return strconv.FormatFloat(math.Round(v), 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}
