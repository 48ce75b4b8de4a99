package app

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// Target is what a process runs: one service, or all of them.
type Target string

// The targets.
const (
	All          Target = "all"
	Gateway      Target = "gateway"
	Storaged     Target = "storaged"
	Controllerd  Target = "controllerd"
	Coordinatord Target = "coordinatord"
	Tiering      Target = "tiering"
	Mirroring    Target = "mirroring"
)

// targets are All, which runs every component, and those that are named after a component; what that needs comes by itself.
var targets = []string{"all", "controllerd", "coordinatord", "gateway", "mirroring", "storaged", "tiering"}

// component is a part of a process.
type component struct {
	name string
	// needs lists the component's dependencies, which precede it in the table.
	needs []string
	// build creates the part, with what the parts above it have put into p. A nil service has nothing to start.
	build func(p *parts) (lifecycle.Service, error)
}

// components lists every part in start order; they stop in reverse. Servers precede the services that register on them. The
// gateway is last, so that clients connect only when everything behind it serves.
func components() []component {
	return []component{
		{name: "certificates", build: buildCertificates},
		{name: "cpu meter", build: buildCPUMeter},
		{name: "admin", needs: []string{"certificates", "cpu meter"}, build: buildAdmin},
		{name: "grpc", build: buildServers},
		{name: "controllerd", needs: []string{"admin", "grpc"}, build: buildController},
		{name: "metadata", needs: []string{"admin"}, build: buildMetadata},
		{name: "listeners", needs: []string{"metadata"}, build: buildLoginCheck},
		{name: "clock", needs: []string{"metadata"}, build: buildTimekeeper},
		{name: "tenant usage", needs: []string{"metadata", "clock"}, build: buildTenantUsage},
		{name: "clients", needs: []string{"metadata", "tenant usage"}, build: buildClients},
		{name: "links", needs: []string{"metadata"}, build: buildPeerWatch},
		{name: "storaged", needs: []string{"grpc", "clients", "tenant usage", "links"}, build: buildStorage},
		{name: "coordinatord", needs: []string{"grpc", "clients", "tenant usage", "links"}, build: buildCoordinator},
		{name: "tiering", needs: []string{"grpc", "clients", "tenant usage", "links"}, build: buildTiering},
		{name: "mirroring", needs: []string{"grpc", "clients", "tenant usage", "links"}, build: buildMirroring},
		{name: "restore from the bucket", needs: []string{"metadata"}, build: buildRestoreWait},
		{name: "gateway", needs: []string{"listeners", "clients", "tenant usage", "links", "restore from the bucket"}, build: buildGateway},
	}
}

// componentsOf returns the parts of a target in the order of the start.
func componentsOf(t Target) ([]component, error) {
	if !slices.Contains(targets, string(t)) {
		return nil, fmt.Errorf("no target %q; there are %s", t, strings.Join(targets, ", "))
	}
	all := components()
	wanted := map[string]bool{string(t): true}
	// Dependencies come earlier in the table, so one backward pass finds all.
	for _, c := range slices.Backward(all) {
		for _, n := range c.needs {
			wanted[n] = wanted[n] || wanted[c.name]
		}
	}
	return slices.DeleteFunc(all, func(c component) bool { return t != All && !wanted[c.name] }), nil
}
