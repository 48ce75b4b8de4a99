// Package source connects to the cluster that a link names, and says which instance works on a link or a partition.
//
// It owns the files with the links' credentials. Its errors must never quote them, because they go into logs and reports.
package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const dialTimeout = 10 * time.Second

// Open returns a client of a link's source, which connects when it is used. Dir is the value of mirroring.credentials.dir. The
// options override the defaults.
//
// Each new connection reads the link's file again. Only whether it logs in at all is fixed for a client: once that changes, its
// connections fail with ErrReopen.
func Open(dir string, link *mirror.Link, options ...kgo.Opt) (*kgo.Client, error) {
	c := &credentials{dir: dir, name: link.Credentials}
	p, err := c.read()
	if err != nil {
		return nil, err
	}
	c.logsIn = p.LogsIn()
	if _, err := c.load(); err != nil {
		return nil, err
	}
	all := []kgo.Opt{kgo.SeedBrokers(link.Source...), kgo.Dialer(c.dial), kgo.ClientID(link.ClientID()), kgo.DisableClientMetrics()}
	if c.logsIn {
		all = append(all, kgo.SASL(c))
	}
	return kgo.NewClient(append(all, options...)...)
}

// UnusedCredentials describes the properties in a link's file that have no effect.
func UnusedCredentials(dir string, link *mirror.Link) []string {
	c := &credentials{dir: dir, name: link.Credentials}
	p, _ := c.read() // Open reports a file that cannot be read.
	return p.Unused(p)
}

// ErrOtherCluster means that the link's address leads to another cluster than at first.
var ErrOtherCluster = errors.New("another cluster answers at the link's address")

// OtherClusterError is ErrOtherCluster with the id of that cluster.
type OtherClusterError struct{ ID, Expected string }

func (e *OtherClusterError) Error() string {
	return fmt.Sprintf("%v: its id is %.60q, expected %s", ErrOtherCluster, e.ID, e.Expected)
}

func (*OtherClusterError) Unwrap() error { return ErrOtherCluster }

// DeletedTopics asks a source that copies tenants which of some topic ids it has on record as deleted. That is the only evidence of a deletion.
// A source of release 1.1 names none, and neither does one that no longer has their tenant.
func DeletedTopics(ctx context.Context, client kmsg.Requestor, link *mirror.Link, ids map[tenant.Prefix][]string) (map[string]bool, error) {
	deleted := map[string]bool{}
	if len(ids) == 0 {
		return deleted, nil
	}
	q := report.CopyQuery{ClusterID: link.SourceClusterID, Tenants: slices.Collect(maps.Keys(ids)), Missing: ids}
	result, err := report.TenantCopies.Get(ctx, client, report.TenantCopiesQuery{Copy: &q})
	for _, row := range result.Rows {
		for _, id := range row.DeletedTopics {
			deleted[id] = true
		}
	}
	return deleted, err
}

// Metadata sends a request, and fails with ErrOtherCluster unless the link's source has answered. A link without a SourceClusterID
// accepts any cluster. Nothing may be copied for it before mirror.Identify has recorded the ClusterID of the response.
func Metadata(ctx context.Context, client kmsg.Requestor, link *mirror.Link, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	resp, err := req.RequestWith(ctx, client)
	switch {
	case err != nil:
		return nil, err
	case resp.ClusterID == nil || *resp.ClusterID == "":
		return nil, errors.New("the source has no cluster id; expected Apache Kafka 2.1 or later")
	case link.SourceClusterID != "" && *resp.ClusterID != link.SourceClusterID:
		return nil, &OtherClusterError{ID: *resp.ClusterID, Expected: link.SourceClusterID}
	case len(resp.Brokers) == 0:
		// Until ZooKeeper's controller has told a restarted broker of the cluster, it calls every topic unknown.
		return nil, errors.New("the source lists no brokers, as when it is starting")
	}
	return resp, nil
}
