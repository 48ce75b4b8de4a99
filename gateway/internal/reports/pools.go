package reports

import (
	"context"
	"net"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

func pools(_ context.Context, r request, _ report.Query) (report.Result[report.Pool], error) {
	image := r.from.Image()
	misplaced := metadata.Misplaced(image)
	factors := map[nodepool.Name]int{}
	for t := range image.Topics() {
		pool := metadata.TopicPool(image, t.Name)
		for _, p := range t.Partitions {
			factors[pool] = max(factors[pool], len(p.SettledReplicas()))
		}
	}
	var out report.Result[report.Pool]
	for _, name := range metadata.Pools(image) {
		row := report.Pool{
			Name: name, InternalTopics: metadata.InternalTopicsPool(image) == name, MaxReplicationFactor: factors[name], Misplaced: misplaced[name],
			Nodes: []int32{}, Zones: []string{}, Gateways: []int32{}, Addresses: []string{}, StorageTenants: []string{}, GatewayTenants: []string{},
		}
		addPoolNodes(&row, image)
		addPoolGateways(&row, image)
		addPoolTenants(&row, image)
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func addPoolNodes(row *report.Pool, image metadata.Reader) {
	for _, b := range metadata.NodesIn(image, row.Name) {
		row.Nodes = append(row.Nodes, b.ID)
		if !b.Fenced {
			row.LiveNodes++
		}
		if b.Zone() != "" {
			row.Zones = withSorted(row.Zones, b.Zone())
		}
	}
}

func addPoolGateways(row *report.Pool, image metadata.Reader) {
	for _, g := range image.Services(metadata.Gateway) {
		if g.Pool != row.Name {
			continue
		}
		row.Gateways = append(row.Gateways, g.ID)
		if g.TakesClients() {
			row.LiveGateways++
		}
		for _, name := range g.ListenerNames() {
			e, _ := g.Endpoint(name)
			row.Addresses = withSorted(row.Addresses, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
		}
	}
}

func addPoolTenants(row *report.Pool, image metadata.Reader) {
	for _, t := range image.Tenants().All() {
		if t.Pools.Storage == row.Name {
			row.StorageTenants = append(row.StorageTenants, t.Name)
		}
		if t.Pools.Gateway == row.Name {
			row.GatewayTenants = append(row.GatewayTenants, t.Name)
		}
	}
}

// withSorted adds an item to a sorted list, unless that has it.
func withSorted(list []string, item string) []string {
	if i, known := slices.BinarySearch(list, item); !known {
		return slices.Insert(list, i, item)
	}
	return list
}

// poolOf returns the pool of a process, which is the default one for the kinds that all pools share.
func poolOf(image metadata.Reader, p *report.Process) nodepool.Name {
	if b := image.Broker(p.ID); b != nil && p.Kind == report.NodeKind {
		return b.Pool
	}
	if g := image.Service(metadata.Gateway, p.ID); g != nil && p.Kind == metadata.Gateway.String() {
		return g.Pool
	}
	return nodepool.Default
}
