package bundle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
)

// maxReportRows keeps the worst rows of each report.
const maxReportRows = 1000

// part runs one request in the background, and stores its answer as cluster/NAME.json. A report that the cluster does not have is left
// out without an error.
func part[T any](ctx context.Context, c *collector, name string, get func(context.Context) (T, error)) {
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		if value, err := get(ctx); !errors.Is(err, report.ErrUnsupported) {
			c.addJSON("cluster/"+name+".json", value, err)
		}
	})
}

// controllerPart is part for a request that the controller answers. It has connections of its own, because without a quorum the request
// hangs, and would hold up those behind it.
func controllerPart[T any](ctx context.Context, c *collector, shared *kafkaadmin.Admin, name string, get func(*kafkaadmin.Admin, context.Context) (T, error)) {
	part(ctx, c, name, func(ctx context.Context) (any, error) {
		client, err := kgo.NewClient(shared.Client().Opts()...)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		return get(kafkaadmin.New(client), ctx)
	})
}

func (c *collector) cluster(ctx context.Context) {
	a, err := c.Connect()
	if err != nil {
		c.add("cluster", nil, err)
		return
	}
	part(ctx, c, "nodes", a.Nodes)
	controllerPart(ctx, c, a, "quorum", (*kafkaadmin.Admin).Quorum)
	part(ctx, c, "log-dirs", a.LogDirs)
	controllerPart(ctx, c, a, "reassignments", (*kafkaadmin.Admin).Reassignments)
	part(ctx, c, "transactions", func(ctx context.Context) (any, error) { return a.Transactions(ctx) })
	part(ctx, c, "quotas", func(ctx context.Context) (any, error) { return a.Quotas(ctx, nil) })
	part(ctx, c, "configs", func(ctx context.Context) (any, error) { return clusterConfigs(ctx, a) })
	part(ctx, c, "topics", func(ctx context.Context) (any, error) {
		topics, err := a.Topics(ctx)
		a.Measure(ctx, topics)
		return topics, err
	})
	part(ctx, c, "groups", func(ctx context.Context) (any, error) {
		groups, err := a.Groups(ctx)
		err = errors.Join(err, a.Inspect(ctx, groups))
		for _, g := range groups {
			for i := range g.Offsets {
				g.Offsets[i].Metadata = "" // the application's data
			}
		}
		return groups, err
	})
	// These quote the errors of other systems, such as an object store's.
	controllerPart(ctx, c, a, "diagnosis", func(a *kafkaadmin.Admin, ctx context.Context) (any, error) {
		return c.scrubbed(diagnose.Run(ctx, a.Client(), diagnose.Options{OlderThan: diagnose.DefaultOlderThan}))
	})
	for _, name := range []string{
		string(report.Services), string(report.Clients), string(report.HotPartitions), string(report.Throughput), string(report.SlowReplicas),
		string(report.LaggingReplicas), string(report.Refusals), string(report.OpenTransactions), string(report.Tiering), string(report.Throttles),
		string(report.Reachability), string(report.Links), string(report.Mirrors),
	} {
		part(ctx, c, name, func(ctx context.Context) (any, error) {
			result, err := report.Kind[report.Query, json.RawMessage](name).Get(ctx, a.Client(), report.Query{Limit: maxReportRows})
			value, err := c.scrubbed(result, err)
			if err == nil && len(result.Missing) > 0 {
				err = errors.New(strings.Join(result.Missing, "; "))
			}
			return value, err
		})
	}
}

func (c *collector) scrubbed(value any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(value)
	return json.RawMessage(c.scrubber.scrubJSON(data)), err
}

// clusterConfigs returns the configs that are set, by resource.
func clusterConfigs(ctx context.Context, a *kafkaadmin.Admin) (map[string]map[string]string, error) {
	nodes, nodesErr := a.LiveNodes(ctx)
	topics, topicsErr := a.Topics(ctx)
	errs := []error{nodesErr, topicsErr}
	names := map[string][]string{kafkaadmin.NodeResource: nodes, kafkaadmin.TopicResource: kafkaadmin.TopicNames(topics)}
	all := map[string]map[string]string{}
	for kind, names := range names {
		described, err := a.ChangedConfigsOf(ctx, kind, names)
		errs = append(errs, err)
		for name, configs := range described {
			values := map[string]string{}
			for _, config := range configs {
				if config.Value != nil && (kind == kafkaadmin.NodeResource || config.Source == kind) {
					values[config.Name] = disclose(config.Name, *config.Value)
					all[kind+" "+name] = values
				}
			}
		}
	}
	return all, errors.Join(errs...)
}

// process reads an admin port. It leaves out /debug/pprof/cmdline, which may hold secrets.
func (c *collector) process(ctx context.Context, address string) {
	get := func(name, path string, query url.Values) error {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		var body bytes.Buffer
		err := c.AdminClient.Ask(ctx, http.MethodGet, address, path, query, &body)
		c.add("processes/"+flatName(address)+"/"+name, body.Bytes(), err)
		return err
	}
	// Goroutines come first: a deadlocked process still lists them, but may never finish a scrape.
	if _, unreachable := errors.AsType[*url.Error](get("goroutines.txt", "/debug/pprof/goroutine", url.Values{"debug": {"1"}})); unreachable {
		return
	}
	_ = get("heap.pprof", "/debug/pprof/heap", nil)
	_ = get("ready.txt", "/readyz", nil)
	if get("metrics-1.txt", "/metrics", nil) == nil && lifecycle.Sleep(ctx, c.ScrapeInterval) == nil {
		_ = get("metrics-2.txt", "/metrics", nil)
	}
}
