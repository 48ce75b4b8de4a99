package reportrpc

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// Timeout is how long a report waits for an instance. A source that asks others must give up on them sooner.
const Timeout = 4 * time.Second

// Gatherer is a gateway's access to the sources of the cluster, its own included.
type Gatherer struct {
	Client    *Client
	GatewayID int32
	Image     func() metadata.Reader
	Await     func(ctx context.Context, offset int64) error
	Own       Sources
	// Controller is for the reports that the active controller makes.
	Controller Controller
	// Node has the gateway's settings, with the defaults of topics.
	Node *configdef.Node
	// Reaches, if set, spares reports the wait for a member that is known not to answer.
	Reaches func(metadata.Member) bool
	// Usage already has the tenants' totals over the cluster.
	Usage   *tenantusage.Meter
	Schemas SchemaRegistries
	// WrongClocks, if set, returns the clocks that disagree with the cluster.
	WrongClocks func() []report.Disagreement
	// Listeners, if set, describes the gateway's own.
	Listeners func() []report.ListenerSetup
}

// Gather asks all unfenced instances of a service at once, and concatenates their rows.
func Gather[Q report.Querier, T any](ctx context.Context, g *Gatherer, from mtls.Role, kind report.Kind[Q, T], q Q) report.Result[T] {
	_, parts := gatherParts(ctx, g, from, kind, q)
	out := report.Result[T]{Rows: []T{}}
	for _, p := range parts {
		out.Rows = append(out.Rows, p.Rows...)
		out.AddGaps(p.Gaps)
		out.Omitted += p.Omitted
	}
	out.SortGaps()
	return out
}

// gatherParts returns the instances that it has asked, and the part of each.
func gatherParts[Q report.Querier, T any](ctx context.Context, g *Gatherer, from mtls.Role, kind report.Kind[Q, T], q Q) ([]instance, []report.Result[T]) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	request, _ := report.Encode(string(kind), q) // It holds only strings and integers.
	instances := live(g.Image(), from)
	if from == mtls.Gateway && !slices.ContainsFunc(instances, func(i instance) bool { return i.id == g.GatewayID }) {
		instances = append(instances, instance{role: from, id: g.GatewayID})
	}
	parts := make([]report.Result[T], len(instances))
	var wg sync.WaitGroup
	for i, to := range instances {
		wg.Go(func() {
			answer, err := g.ask(ctx, to, &reportv1.Question{Request: request, Gateway: to.id})
			if err == nil {
				err = parts[i].Decode(answer.GetResult())
			}
			if err != nil {
				parts[i] = report.Result[T]{}
				parts[i].AddUnanswered(to.String(), SilenceOf(err))
			}
		})
	}
	wg.Wait()
	return instances, parts
}

// AskOne asks one unfenced instance of a service, and the next if that one is unreachable. Found is false if there is none.
func AskOne[Q report.Querier, T any](ctx context.Context, g *Gatherer, from mtls.Role, kind report.Kind[Q, T], q Q) (out report.Result[T], found bool) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	request, _ := report.Encode(string(kind), q) // It holds only strings and integers.
	instances := live(g.Image(), from)
	if len(instances) > 1 { // A question that is repeated reaches the instance that is working on it.
		first := crc32.ChecksumIEEE(request) % uint32(len(instances))
		instances = slices.Concat(instances[first:], instances[:first])
	}
	instances = avoidedLast(g.Image(), instances)
	out.Rows = []T{}
	for _, to := range instances {
		var part report.Result[T]
		answer, err := g.ask(ctx, to, &reportv1.Question{Request: request})
		if err == nil {
			err = part.Decode(answer.GetResult())
		}
		if err == nil {
			return part, true
		}
		out.AddUnanswered(to.String(), SilenceOf(err))
		if ctx.Err() != nil {
			break
		}
	}
	return out, len(instances) > 0
}

// avoidedLast keeps an instance that cannot do its work, such as one with the wrong object store, from answering for the others.
func avoidedLast(image metadata.Reader, instances []instance) []instance {
	var sound, avoided []instance
	for _, i := range instances {
		if image.Reachability().Avoided[metadata.Member{Kind: serviceKinds[i.role], ID: i.id}] {
			avoided = append(avoided, i)
		} else {
			sound = append(sound, i)
		}
	}
	return append(sound, avoided...)
}

// SilenceOf classifies the failure of a call. Reports leave out the error itself, whose addresses are not for every client.
func SilenceOf(err error) report.Silence {
	switch code := errcode.Of(err); {
	case code == errcode.UnsupportedVersion:
		return report.TooOld
	case code == errcode.RequestTimedOut || errors.Is(err, context.DeadlineExceeded):
		return report.TimedOut
	}
	return report.Unreachable
}

// ask sends a question to one instance. Gateways do not call each other, so a question for another gateway goes through a coordinator, to
// which all gateways have attached themselves.
func (g *Gatherer) ask(ctx context.Context, to instance, q *reportv1.Question) (*reportv1.Answer, error) {
	forwarded := to.role == mtls.Gateway
	if forwarded {
		if to.id == g.GatewayID {
			return g.Own.Get(ctx, q)
		}
		to = forwarderOf(g.Image())
		if to == (instance{}) {
			return nil, errcode.CoordinatorNotAvailable.Err()
		}
	}
	if g.Reaches != nil && !g.Reaches(to.member()) {
		return nil, errcode.NetworkException.Err()
	}
	conn, err := g.Client.channel(to)
	if err != nil {
		return nil, err
	}
	if forwarded {
		return reportv1.NewRelayClient(conn).Forward(ctx, q)
	}
	return reportv1.NewReportsClient(conn).Get(ctx, q)
}
