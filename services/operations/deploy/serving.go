package deploy

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// A process can be ready and still be cut off: a gateway from its load balancer, or an instance of tiering from the store. This file finds
// that out. For a gateway it connects from the host of each managed HAProxy, as a client would.

const (
	// noticeTime is how long HAProxy may take to load its file, and to notice that a gateway is ready.
	noticeTime = 15 * time.Second
	// greetingTime bounds one connection through it.
	greetingTime = 10 * time.Second
)

// failures are the ways that do not lead to a gateway, each with the reason.
type failures []failure

type failure struct {
	plan.Way
	err error
}

func (f failure) Error() string {
	who := "no gateway answers"
	if f.Gateway.IsGateway() && !errors.Is(f.err, errRefused) { // Only HAProxy itself can refuse the connection.
		who = f.Gateway.String() + " does not answer"
	}
	if !f.isSeen() {
		return fmt.Sprintf("it is unknown whether HAProxy on %s serves: %v", f.Balancer, f.err)
	}
	return fmt.Sprintf("%s through HAProxy on %s: %v", who, f.Balancer, f.err)
}

func (f failure) isSeen() bool {
	_, isUnseen := errors.AsType[unseen](f.err)
	return !isUnseen
}

// has reports whether the way to a gateway has failed, or for the zero Process the way to any.
func (all failures) has(balancer string, gateway plan.Process) bool {
	return slices.ContainsFunc(all, func(f failure) bool { return f.Balancer == balancer && f.Gateway.File() == gateway.File() })
}

func (all failures) join() error {
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("%w\nSee 'journalctl -u haproxy' there, and the gateway's log. proxy.protocol.sources must have the address from which HAProxy "+
		"connects, and no firewall may be between them", errors.New(strings.Join(lists.Distinct(lists.Map(all, failure.Error)), "\n")))
}

// ways returns those through all managed load balancers, as far as they lead to a gateway that is ready.
func (r *run) ways(ctx context.Context, isFinal bool) (ways []plan.Way) {
	if len(r.balancers) == 0 {
		return nil
	}
	gateways := lists.Filter(r.plan.Survey().Processes, func(p plan.Process) bool { return p.IsGateway() && !slices.Contains(r.silent, p.Host) })
	health := r.cluster.healthOf(ctx, gateways)
	ready := lists.Filter(gateways, func(g plan.Process) bool { return health[g.File()] == plan.Ready })
	for _, host := range slices.Sorted(maps.Keys(r.balancers)) {
		ways = append(ways, lists.Filter(r.plan.Ways(host, r.balancers[host], isFinal), func(w plan.Way) bool {
			return slices.ContainsFunc(ready, w.MayLeadTo)
		})...)
	}
	return ways
}

// try returns the ways on which some address has not answered within noticeTime.
func (r *run) try(ctx context.Context, ways []plan.Way) (failed failures) {
	type attempt struct {
		failure
		address     string
		isOperators bool
	}
	var pending []*attempt
	for _, w := range ways {
		for _, address := range slices.Concat(w.Operators, w.Tenants) {
			pending = append(pending, &attempt{failure{Way: w}, address, slices.Contains(w.Operators, address)})
		}
	}
	_ = r.awaitWithin(ctx, min(noticeTime, r.Patience), func(ctx context.Context) (remaining, error) { // The last look counts.
		_ = forEach(pending, func(a *attempt) error {
			a.err = r.greet(ctx, a.Balancer, a.address, a.isOperators)
			return nil
		})
		pending = lists.Filter(pending, func(a *attempt) bool { return a.err != nil })
		if len(pending) == 0 {
			return remaining{}, nil
		}
		return remaining{int64(len(pending)), pending[0].Error()}, nil
	})
	for _, a := range pending {
		if !failed.has(a.Balancer, a.Gateway) {
			failed = append(failed, a.failure)
		}
	}
	return failed
}

// greet sends a client's first request. It does not log in, because whatever a gateway says to a login is an answer too: the password may
// have changed, and the gateway of a pool sends the operator elsewhere. Only the operators' certificate is known to the folder.
func (r *run) greet(ctx context.Context, from, address string, isOperators bool) error {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	_, port, _ := net.SplitHostPort(address)
	conn, err := r.ssh.dial(ctx, from, address)
	if err != nil {
		return fmt.Errorf("port %s: %w", port, err)
	}
	defer conn.Close()
	config := r.cluster.tls.Clone()
	if !isOperators {
		config.VerifyConnection = nil
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("port %s: TLS handshake: %w", port, err)
	}
	deadline, _ := ctx.Deadline()
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID(report.CommandsSoftware)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	_, writeErr := secure.Write(request)
	var size int32
	err = errors.Join(secure.SetDeadline(deadline), binary.Read(secure, binary.BigEndian, &size))
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // It wants a client's certificate.
		return nil
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, secure, int64(size))
	}
	if err := errors.Join(writeErr, err); err != nil {
		return fmt.Errorf("port %s: ApiVersions: %w", port, err)
	}
	return nil
}

// keepServing makes a change of some ways, and fails if one of them has served before, and does not afterwards. If the change adds a way, it
// counts as having served if HAProxy did. So a repair goes on even while it is not complete.
func (r *run) keepServing(ctx context.Context, concerns func(plan.Way) bool, change func() error) error {
	before := lists.Filter(r.ways(ctx, false), concerns)
	failedBefore := r.try(ctx, before)
	if err := change(); err != nil {
		return err
	}
	hasServed := func(f failure) bool {
		for _, gateway := range []plan.Process{f.Gateway, {}} {
			if slices.ContainsFunc(before, func(w plan.Way) bool { return w.Balancer == f.Balancer && w.Gateway.File() == gateway.File() }) {
				return !failedBefore.has(f.Balancer, gateway)
			}
		}
		return false
	}
	return failures(lists.Filter(r.try(ctx, lists.Filter(r.ways(ctx, false), concerns)), hasServed)).join()
}

// cutOff says why some of a service's processes are cut off, by their files.
func (r *run) cutOff(ctx context.Context, service string, processes []plan.Process) map[string]string {
	switch service {
	case plan.Tiering:
		return r.withoutStore(ctx, processes)
	case plan.Gateway:
		return r.try(ctx, lists.Filter(r.ways(ctx, false), func(w plan.Way) bool { return w.Gateway.IsGateway() })).byGateway()
	}
	return nil
}

// byGateway leaves out what could not be seen.
func (all failures) byGateway() map[string]string {
	seen := lists.Filter(all, func(f failure) bool { return f.Gateway.IsGateway() && f.isSeen() })
	return lists.Index(seen, func(f failure) (string, string) { return f.Gateway.File(), f.Error() })
}

// withoutStore waits until each instance of tiering that is ready has heard from the store. One whose store hangs never does.
func (r *run) withoutStore(ctx context.Context, instances []plan.Process) map[string]string {
	var mu sync.Mutex
	reasons := map[string]string{}
	_ = forEach(instances, func(p plan.Process) error {
		var page readinessPage
		err := r.await(ctx, func(ctx context.Context) (remaining, error) {
			page = r.cluster.readPage(ctx, p, readyPage)
			if page.has(readiness.AwaitsStore) && !page.has(readiness.LacksStore) {
				return remaining{1, fmt.Sprintf("%s has had no answer from %s yet", p, report.ObjectStore)}, nil
			}
			return remaining{}, nil
		})
		mu.Lock()
		defer mu.Unlock()
		if err != nil || page.health == plan.Ready && page.has(readiness.LacksStore) {
			reasons[p.File()] = fmt.Sprintf("%s cannot use %s, and 'journalctl -u %s' there says why: correct the store's settings, "+
				"or see docs/runbooks/store-away.md", p, report.ObjectStore, p.Unit())
		}
		return nil
	})
	return reasons
}

func (r *run) storeFailures(ctx context.Context) error {
	reasons := slices.Sorted(maps.Values(r.withoutStore(ctx, r.steps.Peers(plan.Tiering))))
	return errors.Join(lists.Map(reasons, errors.New)...)
}

// unserved says what is cut off at the end of a run.
func (r *run) unserved(ctx context.Context) error {
	return errors.Join(r.storeFailures(ctx), r.try(ctx, r.ways(ctx, true)).join())
}
