package wide

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
)

const (
	// maxHeapBytes is for all services together, with their garbage and what earlier requests have left.
	maxHeapBytes, maxResidentBytes = 4 * limitBytes, 1 << 30
	maxGoroutines                  = 1000
)

// widestEnv makes the requests as wide as the budget admits, which takes minutes. Without it they cost a 128th of that.
// Its value is 1, or some names of APIs.
const widestEnv = "CHANCERY_E2E_WIDEST"

func (s *server) check(what string, peak use, goroutines int64) {
	s.t.Helper()
	if peak.heapBytes > maxHeapBytes || peak.residentBytes > maxResidentBytes || peak.goroutines > goroutines {
		s.t.Errorf("%s: the process had a heap of %d MiB, %d MiB resident and %d goroutines; want at most %d, %d and %d", what,
			peak.heapBytes/mib, peak.residentBytes/mib, peak.goroutines, maxHeapBytes/mib, maxResidentBytes/mib, goroutines)
	}
}

// send returns the first error of the response, or NETWORK_EXCEPTION if the connection was closed instead.
func (s *server) send(address string, q kmsg.Request) errcode.Code {
	c := s.dial(address)
	defer c.Close()
	resp, err := c.try(q)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.t.Errorf("%s: no response within %v, want one or a closed connection", kmsg.NameForKey(q.Key()), timeout)
	}
	if err != nil {
		return errcode.NetworkException
	}
	return errorIn(resp)
}

func TestTheWidestRequestOfEveryAPI(t *testing.T) {
	slots.Parallel(t)
	s := start(t)
	other := s.dial(s.globex)
	other.populate(1)
	ids := map[string][16]byte{s.acme: s.dial(s.acme).populate(100), s.operator: s.dial(s.operator).populate(100)}
	// The ACLs that are created stay: they would deny later requests, and count towards their heap.
	last := api.Lookup(kmsg.CreateACLs)
	specs := slices.DeleteFunc(slices.Collect(api.On(api.Broker|api.Controller)), func(s *api.Spec) bool { return s == last })
	for _, spec := range append(specs, last) {
		var addresses []string
		if spec.On&api.Broker != 0 {
			addresses = append(addresses, s.acme)
			if spec.Needs.Cluster != 0 && spec.On&api.Controller == 0 {
				addresses = append(addresses, s.operator) // A tenant may be turned away at once.
			}
		}
		if spec.On&api.Controller != 0 {
			addresses = append(addresses, s.controller)
		}
		for i, address := range addresses {
			b := builder{spec: spec, version: spec.Max, topicID: ids[address]}
			if only := os.Getenv(widestEnv); len(only) <= 1 || slices.Contains(strings.Split(only, ","), spec.Name) {
				s.sendAllShapes(address, b, other, i == 0)
			}
		}
	}
	if log := s.logged(); strings.Contains(log, "panic") {
		t.Error("the log has a panic, want none")
	}
}

// sendAllShapes widens each array in each way, and with tooWide also sends a request that must be refused.
func (s *server) sendAllShapes(address string, b builder, other *conn, tooWide bool) {
	costBytes := int64(limitBytes / 128)
	paths := b.paths()
	if os.Getenv(widestEnv) != "" {
		costBytes = limitBytes * 9 / 10
	}
	if len(paths) == 0 {
		return // Its size does not depend on the client.
	}
	var slowest string
	var longestTook time.Duration
	peak, waited := s.watch(other, func() {
		for _, b.path = range paths {
			for _, b.shape = range []shape{repeated, distinct, longest, underLong, tagged} {
				n := max(1, b.widest(costBytes))
				q := b.request(n)
				began := time.Now()
				if code := s.send(address, q); time.Since(began) > longestTook {
					longestTook = time.Since(began)
					slowest = fmt.Sprintf("%s, %d, %s: %s", b.path, n, b.shape, code.Name())
				}
			}
		}
		if !tooWide {
			return
		}
		b.path = paths[0]
		b.shape = repeated
		// Arrays of single bytes and tagged arrays have no entries that count, and decode to no more than their size.
		n := b.widest(limitBytes * 9 / 8)
		if q := b.request(n); b.spec.MeasureRequest(b.version, q.AppendTo(nil)).Entries >= int64(n) {
			if code := s.send(address, q); code != errcode.PolicyViolation && code != errcode.NetworkException {
				s.t.Errorf("%s with %d entries in %s: got %s, want POLICY_VIOLATION or a closed connection", b.spec.Name, n, b.path, code.Name())
			}
		}
	})
	s.t.Logf("%s: heap %d MiB, %d goroutines, the other tenant waited %v; the slowest took %v (%s)", b.spec.Name, peak.heapBytes/mib,
		peak.goroutines, waited.Round(time.Millisecond), longestTook.Round(time.Millisecond), slowest)
	s.check(b.spec.Name, peak, maxGoroutines)
}

func TestManyConnectionsOfATenantAtOnce(t *testing.T) {
	slots.Parallel(t)
	const connections = 24
	s := start(t)
	other := s.dial(s.globex)
	other.populate(1)
	s.dial(s.acme).populate(100)
	// Each response has 20 MB, and nobody reads them for a while.
	describe := &kmsg.DescribeGroupsRequest{Version: 5, Groups: slices.Repeat([]string{group}, 100)}
	fetch := &kmsg.OffsetFetchRequest{Version: 8, Groups: slices.Repeat([]kmsg.OffsetFetchRequestGroup{{Group: group}}, 50)}
	peak, _ := s.watch(other, func() {
		var readers sync.WaitGroup
		read := make(chan struct{})
		for i := range connections {
			c := s.dial(s.acme)
			q := []kmsg.Request{describe, fetch}[i%2]
			_, err := c.Write(frame(q))
			s.ok(err)
			readers.Go(func() {
				<-read
				c.SetDeadline(time.Now().Add(timeout))
				if _, err := c.receive(q); errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("got %v, want a response or a closed connection", err)
				}
			})
		}
		for range 2 {
			if resp, err := s.dial(s.globex).try(describe); err != nil || errorIn(resp) != errcode.None {
				t.Errorf("the other tenant's large request: got %v and %v, want it served", errorIn(resp), err)
			}
		}
		close(read)
		readers.Wait()
	})
	t.Logf("heap %d MiB, %d MiB resident, %d goroutines", peak.heapBytes/mib, peak.residentBytes/mib, peak.goroutines)
	s.check("all connections", peak, maxGoroutines)
}

func TestLimitsLieAboveRealUse(t *testing.T) {
	slots.Parallel(t)
	const groups = 10_000
	s := start(t)
	c := s.dial(s.acme)
	c.populate(1)
	describe := &kmsg.DescribeGroupsRequest{Version: 6}
	commit := &kmsg.OffsetCommitRequest{Version: 8, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
	}}
	s.changeTenant("acme/alter?max.groups=unlimited")
	for i := range 20 {
		commit.Group = fmt.Sprint("first-", i)
		c.must(commit) // until every shard has loaded
	}
	for range groups / 100 {
		var frames []byte
		for range 100 {
			commit.Group = fmt.Sprint("payments-service-production-", len(describe.Groups))
			frames = append(frames, frame(commit)...)
			describe.Groups = append(describe.Groups, commit.Group)
		}
		_, err := c.Write(frames)
		for i := 0; i < 100 && err == nil; i++ {
			_, err = c.receive(commit)
		}
		s.ok(err)
	}
	if got := len(c.must(describe).(*kmsg.DescribeGroupsResponse).Groups); got != groups {
		t.Errorf("%d groups are described, want %d", got, groups)
	}
	if got := len(c.must(&kmsg.ListGroupsRequest{Version: 5}).(*kmsg.ListGroupsResponse).Groups); got < groups {
		t.Errorf("%d groups are listed, want at least %d", got, groups)
	}

	describe.Groups = slices.Repeat([]string{group}, 1000)
	if resp, code := c.outcome(describe); code != errcode.PolicyViolation || len(resp.(*kmsg.DescribeGroupsResponse).Groups) != 1000 {
		t.Errorf("a description of 200 MB: got %s, want POLICY_VIOLATION for each group", code.Name())
	}
	if !strings.Contains(s.logged(), "queued.max.request.bytes") {
		t.Error("the log does not name the limit")
	}
}
