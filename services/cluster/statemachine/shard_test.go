package statemachine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// register is a machine with one number, to which commands add. Its durable value is what reads see.
type register struct {
	newest, durable int
	parked          []Ticket
	due             time.Time
	// padAtTick makes the next tick write a record.
	padAtTick int
}

type add struct {
	by int
	// park leaves the caller without an answer until the next tick.
	park bool
	// read asks for the durable value, without a record.
	read bool
	many int
	// atomic keeps those records together.
	atomic bool
	// wait asks for the newest value, when it is durable, without a record.
	wait bool
	// pad makes the record larger.
	pad int
}

type sum struct{ by, pad int }

type effects = Effects[sum, int]

func (m *register) Decide(now time.Time, t Ticket, c add, out *effects) {
	switch {
	case c.park:
		m.parked = append(m.parked, t)
		m.due = now.Add(time.Minute)
		m.padAtTick = c.pad
	case c.read:
		out.AnswerNow(t, m.durable)
	case c.wait:
		out.Answer(t, m.newest)
	case c.many > 0:
		if !c.atomic {
			out.Split()
		}
		for range c.many {
			out.Append(sum{c.by, c.pad})
		}
		out.Answer(t, m.newest+c.many*c.by)
	default:
		out.Append(sum{c.by, c.pad})
		out.Answer(t, m.newest+c.by)
	}
}

func (m *register) Apply(r sum) { m.newest += r.by }

func (m *register) Commit(_ time.Time, _ int64, r sum, _ *effects) { m.durable += r.by }

func (m *register) Rollback(_ time.Time, _ []sum, _ []errcode.Code, _ *effects) { m.newest = m.durable }

func (m *register) Loaded(time.Time, *effects) {}

func (m *register) Due() time.Time { return m.due }

func (m *register) Tick(_ time.Time, out *effects) {
	m.due = time.Time{}
	for _, t := range m.parked {
		out.AnswerNow(t, -1)
	}
	m.parked = nil
	if m.padAtTick > 0 {
		out.Append(sum{pad: m.padAtTick})
	}
}

type sumCodec struct{}

func (sumCodec) Encode(dst []byte, r sum) ([]byte, int, bool) {
	dst = append(dst, 'k')
	return append(fmt.Append(dst, r.by), strings.Repeat(" ", r.pad)...), len(dst), true
}

func (sumCodec) Decode(_ recordbatch.Header, r *recordbatch.Record) (sum, bool, error) {
	if string(r.Key) != "k" {
		return sum{}, false, nil
	}
	var s sum
	_, err := fmt.Sscan(string(r.Value), &s.by)
	return s, true, err
}

// fakeLog is a log in memory whose appends end as the test says.
type fakeLog struct {
	mu      sync.Mutex
	batches [][]byte
	end     int64
	loads   int
	// outcome decides about an append: nil writes it. It may block.
	outcome func() error
	loadErr error
	gate    chan struct{}
	// limit is the largest batch that it takes; 0 for none.
	limit int
}

func (l *fakeLog) Load(ctx context.Context, each func(recordbatch.Header, *recordbatch.Record) error) (int64, error) {
	if l.gate != nil {
		select {
		case <-l.gate:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loads++
	if l.loadErr != nil {
		return 0, l.loadErr
	}
	for _, b := range l.batches {
		records := recordbatch.RecordsOf(b)
		for records.Next() {
			if err := each(recordbatch.Header(b), records.Record()); err != nil {
				return 0, err
			}
		}
	}
	return l.end, nil
}

func (l *fakeLog) Append(_ context.Context, batches [][]byte, end int64, done func(int64, error)) {
	go func() {
		var err error
		if l.outcome != nil {
			err = l.outcome()
		}
		l.mu.Lock()
		base := l.end
		if err == nil && end != base {
			err = ErrOutcomeUnknown
		}
		for _, b := range batches {
			if err == nil && l.limit > 0 && len(b) > l.limit {
				err = errcode.MessageTooLarge.Err()
			}
		}
		for _, b := range batches {
			if err == nil {
				l.write(b)
			}
		}
		l.mu.Unlock()
		done(base, err)
	}()
}

func (l *fakeLog) write(batch []byte) {
	recordbatch.Header(batch).SetBaseOffset(l.end)
	l.batches = append(l.batches, batch)
	l.end += int64(recordbatch.Header(batch).Count())
}

func newTestShard(l *fakeLog) *Shard[add, sum, int] {
	return NewShard(Config[add, sum, int]{
		Name:           "test-0",
		New:            func() Machine[add, sum, int] { return &register{} },
		Codec:          sumCodec{},
		Log:            l,
		MaxBatchBytes:  func() int { return 400 },
		MaxQueuedBytes: 1000,
		AnswerTimeout:  5 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	})
}

func start(l *fakeLog) *Shard[add, sum, int] {
	s := newTestShard(l)
	s.Start()
	synctest.Wait()
	return s
}

func TestCommandsBecomeDurableInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		l := &fakeLog{outcome: func() error { <-gate; return nil }}
		s := start(l)
		defer s.Stop(t.Context())
		answers := make(chan int, 10)
		for range 5 {
			go func() {
				n, err := s.Do(t.Context(), add{by: 1})
				if err != nil {
					t.Error(err)
				}
				answers <- n
			}()
			synctest.Wait()
		}
		if n, _ := s.Do(t.Context(), add{read: true}); n != 0 || len(answers) != 0 {
			t.Fatalf("%d is seen, %d answered, and nothing is durable", n, len(answers))
		}
		gate <- struct{}{}
		synctest.Wait()
		if n, _ := s.Do(t.Context(), add{read: true}); n != 1 || len(answers) != 1 {
			t.Fatalf("%d is seen, %d answered", n, len(answers))
		}
		gate <- struct{}{}
		synctest.Wait()
		if n, _ := s.Do(t.Context(), add{read: true}); n != 5 || len(answers) != 5 {
			t.Fatalf("%d is seen, %d answered", n, len(answers))
		}
		if len(l.batches) != 2 || s.Stats().Batches.Load() != 2 {
			t.Fatalf("%d batches: what came during the first must go out together", len(l.batches))
		}
	})
}

func TestFailedAppendTakesEverythingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := make(chan error)
		l := &fakeLog{outcome: func() error { return <-failures }}
		s := start(l)
		defer s.Stop(t.Context())
		errs := make(chan error, 10)
		for range 2 {
			go func() {
				_, err := s.Do(t.Context(), add{by: 1})
				errs <- err
			}()
			synctest.Wait()
		}
		failures <- errcode.NotEnoughReplicas.Err()
		synctest.Wait()
		for range 2 {
			if err := <-errs; errcode.Of(err) != errcode.CoordinatorNotAvailable || errors.Is(err, ErrNotDecided) {
				t.Fatalf("got %v, want COORDINATOR_NOT_AVAILABLE for a command that may have taken effect", err)
			}
		}
		go func() { failures <- nil }()
		if n, err := s.Do(t.Context(), add{by: 1}); n != 1 || err != nil {
			t.Fatalf("Do: got %v, %v, want the sum 1", n, err)
		}
		if l.loads != 1 {
			t.Fatalf("got %d loads, want 1", l.loads)
		}
	})
}

// TestWhoWritesTooMuchFailsAlone: those whose commands were decided before are served, and those after may come again.
func TestWhoWritesTooMuchFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		l := &fakeLog{limit: 400, outcome: func() error { <-gate; return nil }}
		s := start(l)
		defer s.Stop(t.Context())
		const first, before, much, waits, after = 0, 1, 2, 3, 4
		commands := []add{first: {by: 1}, before: {by: 1}, much: {by: 1, pad: 500}, waits: {wait: true}, after: {by: 1}}
		codes := make([]errcode.Code, len(commands))
		for i, c := range commands {
			go func() {
				_, err := s.Do(t.Context(), c)
				codes[i] = errcode.Of(err)
			}()
			synctest.Wait()
		}
		close(gate)
		synctest.Wait()
		want := []errcode.Code{much: errcode.UnknownServerError, after: errcode.None}
		if !slices.Equal(codes, want) {
			t.Fatalf("%v, want %v", codes, want)
		}
		if n, err := s.Do(t.Context(), add{by: 1}); n != 4 || err != nil {
			t.Fatalf("Do: got %v, %v, want the sum 4", n, err)
		}
	})
}

func TestACommandsRecordsShareABatchBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{limit: 1000}
		s := start(l)
		defer s.Stop(t.Context())
		if _, err := s.Do(t.Context(), add{by: 1, many: 3, atomic: true, pad: 200}); err != nil || len(l.batches) != 1 {
			t.Errorf("got %d batches and %v, want one and no error", len(l.batches), err)
		}
		if _, err := s.Do(t.Context(), add{by: 1, many: 2, atomic: true, pad: 2000}); errcode.Of(err) != errcode.UnknownServerError {
			t.Errorf("got %v, want UNKNOWN_SERVER_ERROR, which clients do not retry", err)
		}
	})
}

func TestCommandsBehindALargeBatchKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(&fakeLog{limit: 1000})
		defer s.Stop(t.Context())
		calls := s.Begin([]add{{by: 1, pad: 500}, {by: 10}, {by: 100, pad: 2000}, {by: 1000}}, nil)
		calls = append(calls, s.Begin([]add{{by: 1}}, nil)...)
		for i, want := range []int{1, 11, 0, 1011, 1012} {
			if got, err := calls[i].Wait(t.Context()); got != want {
				t.Errorf("command %d: got %d and %v, want the sum %d", i, got, err, want)
			}
		}
	})
}

func TestATimersLargeBatchFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := start(&fakeLog{limit: 400, outcome: func() error { <-gate; return nil }})
		defer s.Stop(t.Context())
		s.Do(t.Context(), add{park: true, pad: 500})
		behind := s.Begin([]add{{by: 1}}, nil)[0]
		synctest.Wait()
		close(gate)
		if n, err := behind.Wait(t.Context()); n != 1 || err != nil {
			t.Errorf("got %d and %v, want the sum 1", n, err)
		}
	})
}

func TestRecordsThatFitOneBatchAreNotSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s := start(l)
		defer s.Stop(t.Context())
		s.DoEach(t.Context(), []add{{pad: 200}, {many: 3, pad: 50}})
		if got := recordbatch.Header(l.batches[len(l.batches)-1]).Count(); got != 3 {
			t.Errorf("got %d records in the last batch, want 3", got)
		}
	})
}

func TestALargeBatchThatHangsStopsNoReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := start(&fakeLog{outcome: func() error { <-gate; return nil }})
		defer s.Stop(t.Context())
		defer close(gate)
		s.Tell(add{by: 1, pad: 500})
		ctx, cancel := context.WithTimeout(t.Context(), s.config.AnswerTimeout+time.Second)
		defer cancel()
		if n, err := s.Do(ctx, add{read: true}); n != 0 || err != nil {
			t.Errorf("got %d and %v, want the sum 0", n, err)
		}
	})
}

func TestARefusedBatchLeavesNoMemoryBehind(t *testing.T) {
	c, err := newTestShard(&fakeLog{}).load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.decide(time.Now(), add{pad: 2 * maxRunBytes}, nil)
	c.refused(time.Now(), errcode.MessageTooLarge)
	if cap(c.scratch) > maxRunBytes || len(c.builders) > 0 {
		t.Errorf("the shard keeps %d bytes and %d builders, want at most %d and none", cap(c.scratch), len(c.builders), maxRunBytes)
	}
}

func TestUnknownOutcomeReloads(t *testing.T) {
	for _, written := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := &fakeLog{}
			s := start(l)
			defer s.Stop(t.Context())
			if n, err := s.Do(t.Context(), add{by: 1}); n != 1 || err != nil {
				t.Fatalf("Do: got %v, %v, want the sum 1", n, err)
			}
			l.outcome = func() error {
				if written {
					l.mu.Lock()
					defer l.mu.Unlock()
					b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
					b.Append(0, []byte("k"), []byte("10"))
					batch, err := b.Build()
					if err != nil {
						return err
					}
					l.write(batch)
				}
				return ErrOutcomeUnknown
			}
			l.gate = make(chan struct{})
			if _, err := s.Do(t.Context(), add{by: 10}); errcode.Of(err) != errcode.CoordinatorNotAvailable {
				t.Fatalf("Do: got %v, want error CoordinatorNotAvailable", err)
			}
			synctest.Wait()
			if _, err := s.Do(t.Context(), add{by: 1}); errcode.Of(err) != errcode.CoordinatorLoadInProgress || !errors.Is(err, ErrNotDecided) {
				t.Fatalf("Do: got %v, want error CoordinatorLoadInProgress, ErrNotDecided", err)
			}
			l.outcome = nil
			close(l.gate)
			synctest.Wait()
			want := 2
			if written {
				want = 12
			}
			if n, err := s.Do(t.Context(), add{by: 1}); n != want || err != nil {
				t.Fatalf("Do: got %v, %v, want n %v, no error", n, err, want)
			}
		})
	}
}

func TestFencedShardEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{outcome: func() error { return ErrFenced }}
		s := start(l)
		parked := make(chan error, 1)
		go func() {
			_, err := s.Do(t.Context(), add{park: true})
			parked <- err
		}()
		synctest.Wait()
		_, err := s.Do(t.Context(), add{by: 1})
		if errcode.Of(err) != errcode.NotCoordinator || errors.Is(err, ErrNotDecided) {
			t.Fatalf("got %v, want NOT_COORDINATOR for a command that may have taken effect", err)
		}
		if err := <-parked; errcode.Of(err) != errcode.NotCoordinator {
			t.Fatalf("got %v, want error NotCoordinator", err)
		}
		<-s.Done()
		if _, err := s.Do(t.Context(), add{by: 1}); errcode.Of(err) != errcode.NotCoordinator || !errors.Is(err, ErrNotDecided) {
			t.Fatalf("Do: got %v, want error NotCoordinator, ErrNotDecided", err)
		}
		s.Stop(t.Context())
	})
}

func TestStopBringsAppendsToTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := start(&fakeLog{outcome: func() error { <-gate; return nil }})
		errs := make(chan error, 3)
		for _, c := range []add{{by: 1}, {by: 1}, {park: true}} {
			go func() {
				_, err := s.Do(t.Context(), c)
				errs <- err
			}()
			synctest.Wait()
		}
		stopped := make(chan struct{})
		go func() { s.Stop(t.Context()); close(stopped) }()
		synctest.Wait()
		if _, err := s.Do(t.Context(), add{by: 1}); errcode.Of(err) != errcode.NotCoordinator || !errors.Is(err, ErrNotDecided) {
			t.Fatalf("Do: got %v, want error NotCoordinator, ErrNotDecided", err)
		}
		gate <- struct{}{}
		gate <- struct{}{}
		<-stopped
		failed := 0
		for range 3 {
			if err := <-errs; err != nil {
				failed++
				if errcode.Of(err) != errcode.NotCoordinator || errors.Is(err, ErrNotDecided) {
					t.Fatalf("got %v, want NOT_COORDINATOR for a command that may have taken effect", err)
				}
			}
		}
		if failed != 1 {
			t.Fatalf("%d failed; only the one that was parked should", failed)
		}
	})
}

func TestStopDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := start(&fakeLog{outcome: func() error { <-gate; return nil }})
		go func() {
			if _, err := s.Do(t.Context(), add{by: 1}); errcode.Of(err) != errcode.NotCoordinator {
				t.Errorf("Do: got %v, want error NotCoordinator", err)
			}
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.Stop(ctx)
		close(gate)
	})
}

func TestStopAtAnyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := newTestShard(&fakeLog{})
		never.Stop(t.Context())
		never.Start()
		<-never.Done()
		loading := start(&fakeLog{gate: make(chan struct{})})
		if loading.Serving() {
			t.Fatal("serves while it loads")
		}
		loading.Stop(t.Context())
		if _, err := loading.Do(t.Context(), add{}); errcode.Of(err) != errcode.NotCoordinator {
			t.Fatalf("Do: got %v, want error NotCoordinator", err)
		}
		broken := start(&fakeLog{loadErr: errors.New("broken")})
		<-broken.Done()
		broken.Stop(t.Context())
	})
}

func TestAnswersDoNotWaitForASilentLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		l := &fakeLog{outcome: func() error { <-gate; return nil }}
		s := start(l)
		defer s.Stop(t.Context())
		began := time.Now()
		if _, err := s.Do(t.Context(), add{by: 1}); errcode.Of(err) != errcode.CoordinatorNotAvailable {
			t.Fatalf("Do: got %v, want error CoordinatorNotAvailable", err)
		}
		if d := time.Since(began); d != 5*time.Second {
			t.Fatalf("Since: got %v, want 5s", d)
		}
		close(gate)
		synctest.Wait()
		if n, _ := s.Do(t.Context(), add{read: true}); n != 1 {
			t.Fatalf("the record must become durable all the same: %d", n)
		}
	})
}

func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := start(&fakeLog{outcome: func() error { <-gate; return nil }})
		defer s.Stop(t.Context())
		refused := 0
		errs := make(chan error, 100)
		for range 100 {
			go func() {
				_, err := s.Do(t.Context(), add{by: 1})
				errs <- err
			}()
			synctest.Wait()
		}
		close(gate)
		for range 100 {
			if err := <-errs; err != nil {
				refused++
				if errcode.Of(err) != errcode.CoordinatorNotAvailable || !errors.Is(err, ErrNotDecided) {
					t.Fatalf("got %v, want error CoordinatorNotAvailable, ErrNotDecided", err)
				}
			}
		}
		if refused == 0 || refused == 100 {
			t.Fatalf("got %v, want some of the 100 commands refused, but not all", refused)
		}
		if n, _ := s.Do(t.Context(), add{read: true}); n != 100-refused {
			t.Fatalf("read %d, want %d", n, 100-refused)
		}
	})
}

func TestBatchesAreSplitWhereTheyMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s := start(l)
		defer s.Stop(t.Context())
		if n, err := s.Do(t.Context(), add{by: 1, many: 100}); n != 100 || err != nil {
			t.Fatalf("Do: got %v, %v, want the sum 100", n, err)
		}
		if len(l.batches) < 3 {
			t.Fatalf("got %d batches, want at least 3", len(l.batches))
		}
		for _, b := range l.batches {
			if len(b) > 400 {
				t.Fatalf("a batch of %d bytes", len(b))
			}
		}
	})
}

func TestTimersFire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(&fakeLog{})
		defer s.Stop(t.Context())
		began := time.Now()
		if n, err := s.Do(t.Context(), add{park: true}); n != -1 || err != nil || time.Since(began) != time.Minute {
			t.Fatalf("Do: got %v, %v, %v, want the reply -1 after exactly a minute", n, err, time.Since(began))
		}
	})
}

func TestCallerMayLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(&fakeLog{})
		defer s.Stop(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Do(ctx, add{park: true}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Do: got %v, want context.DeadlineExceeded", err)
		}
		if !s.Tell(add{by: 3}) {
			t.Fatal("not told")
		}
		synctest.Wait()
		if n, _ := s.Do(t.Context(), add{read: true}); n != 3 {
			t.Fatalf("Do: got %v, want 3", n)
		}
	})
}

// framedCodec puts what is above 1000 into the transaction of producer by/1000, and ends it with what is below 0.
type framedCodec struct{ sumCodec }

func (framedCodec) Frame(r sum) Frame {
	switch {
	case r.by > 1000:
		return Frame{ProducerID: int64(r.by / 1000), ProducerEpoch: 3}
	case r.by < 0:
		return Frame{ProducerID: int64(-r.by), ProducerEpoch: 3, Control: true}
	}
	return PlainFrame()
}

// TestTransactionsHaveTheirOwnBatches: records of a transaction share batches with no others, a marker has one for itself,
// and all of them go out with one append.
func TestTransactionsHaveTheirOwnBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		l := &fakeLog{outcome: func() error { <-gate; return nil }}
		s := newTestShard(l)
		s.config.Codec = framedCodec{}
		s.Start()
		synctest.Wait()
		defer s.Stop(t.Context())
		for _, by := range []int{1, 2, 3, 7001, 7002, 8001, -7, 5} {
			if !s.Tell(add{by: by}) {
				t.Fatal("not told")
			}
			synctest.Wait()
		}
		gate <- struct{}{}
		synctest.Wait()
		gate <- struct{}{}
		synctest.Wait()
		type batch struct {
			producer               int64
			transactional, control bool
			count                  int
			sequence               int32
		}
		var got []batch
		for _, b := range l.batches {
			h := recordbatch.Header(b)
			got = append(got, batch{h.ProducerID(), h.IsTransactional(), h.IsControl(), int(h.Count()), h.BaseSequence()})
		}
		want := []batch{{-1, false, false, 1, -1}, {-1, false, false, 2, -1}, {7, true, false, 2, 0}, {8, true, false, 1, 0},
			{7, true, true, 1, -1}, {-1, false, false, 1, -1}}
		if !slices.Equal(got, want) {
			t.Fatalf("got %+v, want %v", got, want)
		}
		if n, _ := s.Do(t.Context(), add{read: true}); n != 1+2+3+7001+7002+8001-7+5 {
			t.Fatalf("Do: got %v, want 1+2+3+7001+7002+8001-7+5", n)
		}
	})
}

// TestCommandsTogether: commands that are handed over together follow one another and share a batch; those of a shard that does not
// serve are all refused.
func TestCommandsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s := start(l)
		replies, errs := s.DoEach(t.Context(), []add{{by: 1}, {by: 2}, {by: 3}})
		if !slices.Equal(replies, []int{1, 3, 6}) || errors.Join(errs...) != nil || len(l.batches) != 1 {
			t.Fatalf("%v, %v in %d batches", replies, errs, len(l.batches))
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		replies, errs = s.DoEach(ctx, []add{{by: 4}, {park: true}})
		if replies[0] != 10 || errs[0] != nil || !errors.Is(errs[1], context.Canceled) {
			t.Fatalf("DoEach: got %v, %v, want the sum 10 for the first command, and the second cancelled", replies, errs)
		}
		s.Stop(t.Context())
		_, errs = s.DoEach(t.Context(), []add{{by: 1}, {by: 2}})
		for _, err := range errs {
			if errcode.Of(err) != errcode.NotCoordinator || !errors.Is(err, ErrNotDecided) {
				t.Errorf("after the end: %v", err)
			}
		}
	})
}

// abruptLog ends an append before it returns, and lets the test act just before.
type abruptLog struct {
	fakeLog
	end func() error
}

func (l *abruptLog) Append(_ context.Context, _ [][]byte, _ int64, done func(int64, error)) {
	done(0, l.end())
}

func TestACommandThatArrivesWithAFatalOutcomeIsAnswered(t *testing.T) {
	for outcome, want := range map[error]errcode.Code{ErrOutcomeUnknown: errcode.CoordinatorLoadInProgress, ErrFenced: errcode.NotCoordinator} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestShard(nil)
			late := make(chan Call[int], 1)
			s.config.Log = &abruptLog{end: func() error {
				late <- s.Begin([]add{{read: true}}, nil)[0]
				return outcome
			}}
			s.Start()
			defer s.Stop(t.Context())
			synctest.Wait()
			s.Tell(add{by: 1})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if _, err := (<-late).Wait(ctx); errcode.Of(err) != want || !errors.Is(err, ErrNotDecided) {
				t.Errorf("after %q: got %v, want %s for a command that was not executed", outcome, err, want.Name())
			}
		})
	}
}
