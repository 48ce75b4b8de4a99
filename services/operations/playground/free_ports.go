package playground

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// checkPortsFree runs before any process starts, because controllers that have started once cannot move to other ports.
func checkPortsFree(c Config, children []*child) error {
	for _, child := range children {
		for _, address := range plannedAddresses(c, child.plan) {
			l, err := net.Listen("tcp", address)
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("%s cannot start: %w\nThe playground needs the ports %d to %d. Stop the other program, "+
					"or choose the first port of another range with --base-port", child.plan.name, err, c.BasePort, c.BasePort+c.Ports()-1)
			}
			if err == nil { // The process reports any other error.
				_ = l.Close()
			}
		}
	}
	return nil
}

// plannedAddresses returns where a process will listen in the playground's range. The user's settings may have replaced some.
func plannedAddresses(c Config, p processPlan) (addresses []string) {
	for _, address := range slices.Sorted(maps.Values(p.addresses)) {
		uses := func(key string) bool { return strings.Contains(p.properties[key], address) }
		if slices.ContainsFunc([]string{"listeners", "grpc.listeners", "admin.listeners", "controller.quorum.voters"}, uses) {
			addresses = append(addresses, address)
		}
	}
	if p.service != serviceGateway || c.brokerPortsPerListener() == 0 {
		return addresses
	}
	for entry := range strings.SplitSeq(p.properties["node.ports"], ",") {
		_, port, _ := strings.Cut(entry, ":")
		addresses = append(addresses, net.JoinHostPort("127.0.0.1", port))
	}
	for i := range c.listenersPerGateway() * c.brokerPortsPerListener() {
		addresses = append(addresses, net.JoinHostPort("127.0.0.1", strconv.Itoa(p.firstBrokerPort+i)))
	}
	return addresses
}
