package main

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"golang.org/x/sync/errgroup"
)

// The production floor is the least that a gateway and three replicas can do for this program's produce requests. Each is a process, and
// each hop has TLS. The gateway passes a request on to its leader. The leader checks its checksums, writes it to the partitions' files and
// sends it to both followers, which check, write and acknowledge it. Then the response goes back through the gateway. A process gathers
// what has arrived together into one write, and never waits for more. There are no logins, quotas, offsets or indexes.
const (
	floorReplicas = 3
	// floorPorts has one port for the gateway, and then two for each node: as a leader and as a follower.
	floorPorts = 1 + 2*floorReplicas
	// floorGateway is the gateway's number among the processes. The nodes have those before it.
	floorGateway = floorReplicas
)

// floorProcess is one process of the production floor.
type floorProcess struct {
	number, firstPort int
	// front is for the gateway's clients, and mutual for both ends of the other hops.
	front, mutual *tls.Config
	logs          []*floorLog
}

func (p *floorProcess) leaderAddress(node int) string {
	return hostPort(loopback, p.firstPort+1+2*node)
}
func (p *floorProcess) followerAddress(node int) string {
	return hostPort(loopback, p.firstPort+2+2*node)
}

func serveProductionFloor(ctx context.Context, dir string, firstPort, number int, ready func(address string)) (err error) {
	p := &floorProcess{number: number, firstPort: firstPort}
	pki := certificatesIn(dir)
	p.front, err = tlsConfig(pki, pki.Listener())
	if err != nil {
		return err
	}
	p.front.DynamicRecordSizingDisabled = true
	p.mutual = p.front.Clone()
	p.mutual.ClientAuth = tls.RequireAndVerifyClientCert
	p.mutual.ServerName = loopback
	for range topicPartitions {
		p.logs = append(p.logs, &floorLog{dir: dir, retained: retainedBytes / segmentBytes})
	}
	gateway := hostPort(loopback, firstPort)
	config := p.front
	roles := map[string]func(context.Context, *link) error{gateway: p.forward}
	if number != floorGateway {
		config = p.mutual
		roles = map[string]func(context.Context, *link) error{p.leaderAddress(number): p.lead, p.followerAddress(number): p.follow}
	}
	g, ctx := errgroup.WithContext(ctx)
	for address, role := range roles {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		g.Go(func() error {
			return acceptAll(ctx, l, func(ctx context.Context, c net.Conn) error {
				from, err := newLink(c, tls.Server, config)
				if err != nil {
					return err
				}
				return role(ctx, from)
			})
		})
	}
	ready(gateway)
	return g.Wait()
}

// dial opens a link that closes when ctx ends.
func (p *floorProcess) dial(ctx context.Context, address string) (*link, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	return newLink(c, tls.Client, p.mutual)
}

// firstOf runs both directions of a connection, and returns the error of the one that ends first. The other ends with its connections.
func firstOf(requests, responses func() error) error {
	ends := make(chan error, 2)
	go func() { ends <- requests() }()
	go func() { ends <- responses() }()
	return <-ends
}

// forward is the gateway. All of a client's connection is for one leader, as with a port for each node.
func (p *floorProcess) forward(ctx context.Context, client *link) error {
	first, err := client.readFrame()
	if err != nil {
		return err
	}
	var node int
	if err := eachBatch(first, func(partition int, _ []byte) error { node = partition % floorReplicas; return nil }); err != nil {
		return err
	}
	leader, err := p.dial(ctx, p.leaderAddress(node))
	if err != nil {
		return err
	}
	leader.send(first)
	pass := func(from, to *link) func() error {
		from.whenDrained(to.flush)
		return func() error { return from.each(func(f []byte) error { to.send(f); return nil }) }
	}
	return firstOf(pass(client, leader), pass(leader, client))
}

func (p *floorProcess) lead(ctx context.Context, gateway *link) error {
	first, err := gateway.readFrame()
	if err != nil {
		return err
	}
	response, err := floorResponse(first)
	if err != nil {
		return err
	}
	var followers [floorReplicas - 1]*link
	for i := range followers {
		followers[i], err = p.dial(ctx, p.followerAddress((p.number+1+i)%floorReplicas))
		if err != nil {
			return err
		}
		followers[i].whenDrained(gateway.flush)
	}
	files := newFloorWriter(p.logs)
	gateway.whenDrained(func() error {
		if err := files.flush(); err != nil {
			return err
		}
		return errors.Join(followers[0].flush(), followers[1].flush())
	})
	replicate := func(request []byte) error {
		if err := files.store(request); err != nil {
			return err
		}
		followers[0].send(request)
		followers[1].send(request)
		return nil
	}
	if err := replicate(first); err != nil {
		return err
	}
	return firstOf(func() error { return gateway.each(replicate) }, func() error {
		return followers[0].each(func(correlation []byte) error {
			if _, err := followers[1].readFrame(); err != nil {
				return err
			}
			copy(response[4:], correlation)
			gateway.send(response[4:])
			return nil
		})
	})
}

// follow acknowledges each request with its correlation id.
func (p *floorProcess) follow(_ context.Context, leader *link) error {
	files := newFloorWriter(p.logs)
	leader.whenDrained(func() error {
		if err := files.flush(); err != nil {
			return err
		}
		return leader.flush()
	})
	return leader.each(func(request []byte) error {
		if err := files.store(request); err != nil {
			return err
		}
		leader.send(request[4:8])
		return nil
	})
}
