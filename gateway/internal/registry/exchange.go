package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// This file answers one HTTP request from a tenant's log. Any gateway may write to the topic _schemas, and there is no elected writer. So a
// request catches up with the topic, has the rules decide on that state, and appends the resulting records only if the topic still ends
// where it was read. If another change has come first, it starts over.

// staleAfter is how long a request waits for the topic before it makes do with what the gateway has found earlier.
const staleAfter = time.Second

var retryBackoff = backoff.Policy{Base: 5 * time.Millisecond, Max: 250 * time.Millisecond}

// exchange is a request while it is answered.
type exchange struct {
	rules.Request
	user
	// tenant is the user's. It is empty for the operator, even if log is a tenant's.
	tenant string
	log    *log
	// line is the method and the whole path. It lacks the query, which can hold the values of properties.
	line string
	// trying keeps a decision on stale state out of the audit log.
	trying bool
	// writing means that the request holds the log's turn to write.
	writing bool
	// doubtful has the appends whose outcome is unknown, by the offset at which they would be, with the response to give if they were
	// stored.
	doubtful map[int64]rules.Response
}

// decide returns the response, and the position in the topic on which it rests.
func (x *exchange) decide() (resp rules.Response, at position) {
	x.log.use(func(r *reading) {
		image := x.log.deps.Image()
		x.ReadOnly = whyReadOnly(image.Mirrors().Topic(r.topicID))
		if err := image.Tenants().Named(x.tenant).CheckWrite(); err != nil {
			x.ReadOnly = err.Error()
		}
		check := metadata.CheckServedHere
		if x.Method == http.MethodPost { // A trial may register schemas, but neither delete them nor change their settings.
			check = metadata.CheckMayCreate
		}
		if err := check(image, x.log.prefix); err != nil {
			x.ReadOnly = err.Error()
		}
		x.Breaks = breaks(image, r)
		if x.log.prefix != "" {
			x.Spread = rand.Int64N
		}
		x.NowMs = x.log.deps.Now().UnixMilli()
		resp = r.Handle(&x.Request)
		at = r.position
	})
	return resp, at
}

// try decides on a state that may be stale. A refusal is decided again, so it is not audited here.
func (x *exchange) try() rules.Response {
	x.trying = true
	resp, _ := x.decide()
	x.trying = false
	return resp
}

func whyReadOnly(m *mirror.Topic) string {
	switch {
	case m.Restoring() != nil:
		return "the topic _schemas is being restored"
	case m.IsReadOnly():
		return "the topic _schemas is a mirror until it is promoted"
	case m.HoldsClients():
		return "another cluster is taking over the topic _schemas"
	}
	return ""
}

// breaks names the events after which records may carry ids that the topic lacks. The names are stored, to skip ids once for each.
// So a name must stay the same for its event, and must not be in any copy of the topic from before the event.
func breaks(image metadata.Reader, r *reading) (names []string) {
	if epoch := metadata.RestoreEpoch(image); epoch > 0 {
		names = append(names, fmt.Sprint("restore-", image.ClusterID(), "-", epoch))
	}
	if r.lostBelow > 0 {
		names = append(names, fmt.Sprint("start-", r.lostBelow))
	}
	switch m := image.Mirrors().Topic(r.topicID); {
	case m == nil:
	case m.Link != "":
		// Even a promotion is a break: the source may have issued ids whose records were cut off, or may go on issuing them.
		names = append(names, fmt.Sprint("mirror-", image.ClusterID(), "-", cmp.Or(m.BeganMs, m.SinceMs)))
	case m.Restore != nil && !m.Restore.Cluster:
		// The restore of a single topic gives it a new id.
		names = append(names, fmt.Sprint("restore-topic-", r.topicID))
	}
	return names
}

// answer catches up, decides and writes, until all three have worked in a row.
func (x *exchange) answer(ctx context.Context) rules.Response {
	defer func() {
		if x.writing {
			<-x.log.writer
		}
	}()
	for attempt := 1; ; attempt++ {
		resp, err := x.attempt(ctx)
		if _, refused := errors.AsType[*rules.Error](err); refused {
			return rules.Refusal(err)
		}
		if err == nil {
			return resp
		}
		if !errors.Is(err, errMoved) {
			_ = lifecycle.Sleep(ctx, backoff.Jitter(retryBackoff.Delay(attempt))) // The context's end is handled next.
		}
		if ctx.Err() != nil {
			if len(x.doubtful) > 0 {
				err = fmt.Errorf("%w; the change may still take effect, and repeating it is safe", err)
			}
			return rules.Refusal(errors.New(x.log.prefix.CutFromText(err.Error())))
		}
	}
}

var errMoved = errors.New("other changes have come first")

// attempt catches up, decides and writes once. After an error other than a refusal by the rules, answer tries again.
func (x *exchange) attempt(ctx context.Context) (rules.Response, error) {
	if err := x.log.catchUp(ctx, staleAfter); err != nil {
		// The topic cannot be read in time. A successful read that does not need the latest state is answered from what the gateway has.
		resp := x.try()
		if resp.Status == http.StatusOK && resp.Freshness != rules.Latest && resp.Records == nil {
			return resp, nil
		}
		return resp, err
	}
	// An earlier attempt may have been stored after all. Deciding again would then answer a deletion that has worked with "not found".
	for offset, resp := range x.doubtful {
		stored, err := x.log.holds(ctx, offset, resp.Records)
		if stored || err != nil {
			return resp, err
		}
	}
	resp, at := x.decide()
	if len(resp.Records) == 0 {
		return resp, nil
	}
	if !x.writing {
		if err := x.log.checkNoRival(ctx); err != nil {
			return resp, err
		}
		select {
		case x.log.writer <- struct{}{}:
			x.writing = true
		case <-ctx.Done():
			return resp, errBusy
		}
	}
	if at.topicID.IsZero() {
		exists, err := x.log.create(ctx, false)
		if err == nil && !exists {
			x.log.deps.Audit.Change(x.sender(), auditedAPI.Name, audit.OK, audit.Text("change", "created the topic "+x.log.topic))
		}
		return resp, cmp.Or(err, errMoved)
	}
	// Another request may have written since the decision, here while this one waited for its turn, or at another gateway. The append
	// is conditional on the position of the decision, so it then fails, and the next attempt decides again.
	unknown, err := x.log.append(ctx, at, resp.Records)
	if unknown {
		if x.doubtful == nil {
			x.doubtful = map[int64]rules.Response{}
		}
		x.doubtful[at.next] = resp
	}
	if err == nil {
		_ = x.log.catchUp(ctx, staleAfter) // The change is stored. This spares the next writer a conflict.
	}
	return resp, err
}

func (x *exchange) sender() audit.Client { return x.client(x.tenant) }

// note counts and audits a change, or the attempt at one. Registering a schema that is there already is neither.
func (x *exchange) note(resp rules.Response) {
	request := audit.Text("request", x.line)
	switch log := x.log.deps.Audit; {
	case len(resp.Records) > 0:
		x.log.changes.Add(1)
		log.Change(x.sender(), auditedAPI.Name, audit.OK, request, audit.Text("change", resp.Change))
	case len(x.doubtful) > 0:
		log.Change(x.sender(), auditedAPI.Name, audit.Unknown, request)
	case resp.Status != http.StatusOK && x.AsksForChange():
		log.Change(x.sender(), auditedAPI.Name, audit.Status(resp.Status), request)
	}
	if resp.Exceeded != 0 {
		tally := x.log.deps.Usage.Of(x.log.prefix)
		tally.Refused(resp.Exceeded, tally.Used(resp.Exceeded))
	}
}

// holds reports whether the topic has some records from an offset on.
func (l *log) holds(ctx context.Context, offset int64, records []rules.Record) (bool, error) {
	found := 0
	at := l.position()
	if at.next <= offset {
		return false, nil
	}
	at.next = offset
	_, err := l.fetch(ctx, at, func(o int64, r rules.Record) {
		if i := int(o - offset); i < len(records) && bytes.Equal(r.Key, records[i].Key) && bytes.Equal(r.Value, records[i].Value) {
			found++
		}
	})
	return found == len(records), err
}

// appendError turns a leader's refusal into the client's, unless another attempt may work.
func appendError(code errcode.Code, message string) error {
	if code == errcode.None {
		return nil
	}
	message = cmp.Or(message, code.Message())
	if code.Retriable() || code == errcode.OffsetOutOfRange {
		return code.Errorf("%s", message)
	}
	return rules.NotPermitted.Errorf("The topic _schemas refuses the change with %s: %s", code.Name(), message)
}
