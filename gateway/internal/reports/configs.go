package reports

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file has the reports on the cluster's configuration: dynamic configs that have no effect, the cluster-wide settings, where the
// processes' config files disagree with them, and the processes themselves. The gateway answers from its image, in which each process has
// declared its file.

func ignoredConfigs(_ context.Context, r request, _ report.Query) (out report.Result[report.IgnoredConfig], _ error) {
	image := r.from.Image()
	for _, node := range image.ConfigResources(metadata.ResourceBroker) {
		for _, name := range slices.Sorted(maps.Keys(image.Config(metadata.ResourceBroker, node))) {
			if reason := whyIgnored(image, node, name); reason != "" {
				out.Rows = append(out.Rows, report.IgnoredConfig{Node: node, Name: name, Reason: reason})
			}
		}
	}
	return out, nil
}

const (
	connectionLimits = "max.connection* listener.name.*.max.connection*"
	// controllerKeys are the dynamic configs that a controller takes from its own id. All are about its Kafka listeners.
	controllerKeys = connectionLimits + " listener.name.*.ssl.*"
)

// whyIgnored says why a dynamic config of a node, or with "" of the cluster, has no effect; empty if it has one.
func whyIgnored(image metadata.Reader, node, key string) string {
	number, err := strconv.ParseInt(node, 10, 32)
	if err != nil {
		return configcheck.Broker(key, false)
	}
	id := int32(number)
	isBroker := image.Broker(id) != nil
	isController := slices.ContainsFunc(image.Controllers(), func(c *metadata.Controller) bool { return c.ID == id })
	if isController && !isBroker && !configdef.Matches(controllerKeys, key) {
		return "This node is a controller, which takes only connection limits and TLS stores from its own configs. " +
			"Change them with kafka-configs.sh --bootstrap-controller."
	}
	if isBroker && isConnectionLimit(key) && image.Service(metadata.Gateway, id) == nil {
		first := firstWithConnectionLimits(image)
		if image.Config(metadata.ResourceBroker, first)[key] != image.Config(metadata.ResourceBroker, node)[key] {
			return "A gateway stands for every broker, and takes the connection limits of node " + first + ". Use 'chancery configs set cluster'."
		}
	}
	return configcheck.Node(key, func() bool { return image.Service(metadata.Tiering, id) != nil })
}

func isConnectionLimit(key string) bool { return configdef.Matches(connectionLimits, key) }

// firstWithConnectionLimits returns the id of the first storage node that has a dynamic connection limit, or "" if none has.
func firstWithConnectionLimits(image metadata.Reader) string {
	for _, b := range image.Brokers() {
		node := strconv.Itoa(int(b.ID))
		for key := range image.Config(metadata.ResourceBroker, node) {
			if isConnectionLimit(key) {
				return node
			}
		}
	}
	return ""
}

func settings(_ context.Context, r request, q report.SettingsQuery) (out report.Result[report.Setting], _ error) {
	if q.ACLDefault {
		return aclDefault(r)
	}
	if r.Tenant != "" {
		return out, r.needOperator()
	}
	if err := r.needCluster(acl.DescribeConfigs); err != nil {
		return out, err
	}
	out.Rows = clustersettings.Read(r.from.Image()).Values(r.from.Node)
	return out, nil
}

// aclDefault returns only the setting that decides on resources without ACLs, which tenants may see too. It leaves out where the value
// comes from, because that names the operator's processes.
func aclDefault(r request) (out report.Result[report.Setting], _ error) {
	if err := r.needCluster(acl.Describe); err != nil {
		return out, err
	}
	for _, s := range clustersettings.Read(r.from.Image()).Values(r.from.Node) {
		if s.Name == report.AllowEveryone {
			out.Rows = append(out.Rows, report.Setting{Name: s.Name, Value: s.Value, Default: s.Default})
		}
	}
	return out, nil
}

func disagreements(_ context.Context, r request, _ report.Query) (out report.Result[report.Disagreement], _ error) {
	cluster := clustersettings.Read(r.from.Image())
	out.Rows = append(cluster.Disagreements(), cluster.MissingKeys(time.Now())...)
	if !r.Access.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName) {
		for i, d := range out.Rows {
			out.Rows[i] = d.WithoutValues()
		}
	}
	if r.from.WrongClocks != nil {
		out.Rows = append(out.Rows, r.from.WrongClocks()...)
	}
	return out, nil
}

func processes(_ context.Context, r request, _ report.Query) (report.Result[report.Process], error) {
	image := r.from.Image()
	rows := clustersettings.Read(image).Processes()
	for i, p := range rows {
		rows[i].Pool = poolOf(image, &p)
		if p.Kind == report.NodeKind {
			rows[i].Drain = drainOf(image, p.ID)
			rows[i].Demoted = metadata.IsDemoted(image, p.ID)
		}
		// 'chancery all' declares nothing, but its certificates end too.
		if !p.Described && p.Kind == metadata.Gateway.String() && p.ID == r.from.GatewayID && r.from.Listeners != nil {
			rows[i].Listeners = r.from.Listeners()
		}
	}
	return report.Result[report.Process]{Rows: rows}, nil
}

func hiddenClients(_ context.Context, r request, _ report.Query) (out report.Result[report.HidingListener], _ error) {
	for _, p := range clustersettings.Read(r.from.Image()).Processes() {
		for _, l := range p.HidingListeners() {
			if !p.Fenced && !slices.Contains(out.Rows, l) {
				out.Rows = append(out.Rows, l)
			}
		}
	}
	return out, nil
}

// drainOf says whether a storage node is being drained, or is drained already. It looks at all topics, of which the client may see only
// some.
func drainOf(image metadata.Reader, node int32) report.Drain {
	if _, leaving := metadata.LeavingBy(image, node); !leaving {
		return ""
	}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, node) {
				return report.Draining
			}
		}
	}
	return report.Drained
}
