// Package reports answers a client's request for a report: it gathers the parts, merges them, and removes what the client may not
// see.
//
// It owns the table of reports and their access rules. It must never return a row that has not passed a Viewer.
package reports

import (
	"context"
	"encoding/json"
	"errors"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// table lists the reports, with the rights that they need as a whole. Those that depend on the query or on a row are checked there.
func table() []row {
	describer := func(r request) error { return r.needCluster(acl.Describe) }
	operator := request.needOperator
	return []row{
		serve(report.Lag, clientsLag),
		serve(report.LagHistory, lagHistory),
		serve(report.Queue, queue),
		serve(report.Connections, connections, describer),
		serve(report.Clients, clients, describer),
		serve(report.UnsupportedClients, unsupportedClients),
		serve(report.ExposedProducers, exposedProducers),
		serve(report.HotPartitions, hotPartitions),
		serve(report.TopicUsages, topicUsages),
		serve(report.Throughput, throughput),
		serve(report.LaggingReplicas, laggingReplicas),
		byPartition(report.Refusals, mtls.Storage, func(x *report.Refusal) []*string { return []*string{&x.Message} }),
		byPartition(report.Truncations, mtls.Storage, func(*report.Truncation) []*string { return nil }),
		serve(report.OpenTransactions, openTransactions),
		serve(report.Tiering, tiering),
		serve(report.CrossZone, crossZone),
		forOperator(report.Relays, mtls.Tiering),
		forOperator(report.Stores, mtls.Tiering),
		serve(report.IgnoredConfigs, ignoredConfigs, operator),
		serve(report.Settings, settings),
		serve(report.Processes, processes, operator),
		serve(report.HiddenClients, hiddenClients),
		serve(report.Disagreements, disagreements, operator),
		serve(report.SlowReplicas, slowReplicas, operator),
		forOperator(report.FullDisks, mtls.Storage),
		forOperator(report.HungDisks, mtls.Storage),
		forOperator(report.Strays, mtls.Storage),
		byPartition(report.Damages, mtls.Storage, func(x *report.Damage) []*string { return []*string{&x.Reason, &x.Failure} }),
		byPartition(report.TierWaits, mtls.Storage, func(x *report.TierWait) []*string { return []*string{&x.Reason} }),
		serve(report.Contents, contents),
		serve(report.Services, services, operator),
		serve(report.Gateways, gateways, operator),
		serve(report.Pools, pools, operator),
		forOperator(report.PinnedConnections, mtls.Gateway),
		serve(report.GatewayNames, gatewayNames),
		serve(report.Saturations, saturations),
		serve(report.Pauses, pauses, operator),
		serve(report.SuperUsers, superUsers, describer),
		serve(report.Reachability, reachability, operator),
		serve(report.Throttles, throttles),
		serve(report.QuotaHistory, quotaHistory),
		serve(report.QuotaScope, quotaScope),
		serve(report.Tenants, tenants),
		serve(report.TenantDirectory, tenantDirectory),
		serve(report.TenantACLs, tenantACLs, operator),
		serve(report.LiteralNames, literalNames, operator),
		forOperator(report.TenantListeners, mtls.Gateway),
		forOperator(report.SharedAddresses, mtls.Gateway),
		serve(report.TenantUsage, tenantUsage),
		serve(report.Bill, bill),
		serve(report.Shares, shares),
		serve(report.SharedTopics, sharedTopics),
		serve(report.ShareCounts, shareCounts),
		serve(report.TopicRules, topicRules),
		serve(report.Violations, violations),
		serve(report.Balancer, balancer, operator),
		serve(report.Links, mirrorLinks, operator),
		serve(report.LinkCheck, linkCheck),
		serve(report.LinkRounds, linkRounds),
		serve(report.Revocations, revocations, describer),
		serve(report.FilePasswords, filePasswords, describer),
		serve(report.TenantCopies, tenantCopies),
		serve(report.MirroredTenants, mirroredTenants, operator),
		serve(report.Mirrors, mirrors),
		serve(report.MirrorComparisons, mirrorComparisons),
		serve(report.MirrorChecks, mirrorChecks),
		forOperator(report.Recovery, mtls.Tiering),
		serve(report.RestoredBackup, restoredBackup, operator),
		serve(report.Restorable, restorable),
		serve(report.RestorePreview, restorePreview),
		serve(report.SchemaRegistry, schemaRegistry),
		serve(report.SchemaCollisions, schemaCollisions),
	}
}

// request is who asks for a report, and where its parts come from.
type request struct {
	Viewer
	from *reportrpc.Gatherer
}

// builder makes a report. Its query has stored names.
type builder[Q report.Querier, T any] = func(context.Context, request, Q) (report.Result[T], error)

type row struct {
	name  string
	build func(context.Context, request, report.Request) (any, error)
}

func serve[Q report.Querier, T any](kind report.Kind[Q, T], build builder[Q, T], needs ...func(request) error) row {
	return row{string(kind), func(ctx context.Context, r request, asked report.Request) (any, error) {
		q, err := kind.QueryOf(asked)
		if err != nil {
			return nil, err
		}
		for _, need := range needs {
			if err := need(r); err != nil {
				return nil, err
			}
		}
		result, err := build(ctx, r, report.Confine(q, r.Tenant))
		result.Truncate(q.Common().Limit)
		for i, sentence := range result.Missing {
			result.Missing[i] = r.names().Show(sentence)
		}
		for i, u := range result.Unanswered {
			result.Unanswered[i].Who = r.names().Show(u.Who)
		}
		return result, err
	}}
}

// Answer returns the tagged field of the response for that of a request; nil if there is no such report.
func Answer(ctx context.Context, from *reportrpc.Gatherer, v Viewer, body []byte) ([]byte, error) {
	asked, err := report.ParseRequest(body)
	if err != nil {
		return nil, err
	}
	for _, r := range table() {
		if r.name != asked.Name {
			continue
		}
		result, err := r.build(ctx, request{v, from}, asked)
		if errors.Is(err, report.ErrUnsupported) { // The service that has it is older than this gateway.
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(result)
	}
	return nil, nil
}
