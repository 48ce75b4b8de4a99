package lifecycle_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// fake notes what happens to it in a journal that all fakes of a test share.
type fake struct {
	name     string
	journal  *[]string
	startErr error
	stopErr  error
	readyErr error
	failed   chan error
}

func (f *fake) Start(context.Context) error {
	*f.journal = append(*f.journal, "start "+f.name)
	return f.startErr
}

func (f *fake) Stop(ctx context.Context) error {
	*f.journal = append(*f.journal, "stop "+f.name)
	return errors.Join(f.stopErr, ctx.Err())
}

func (f *fake) Failed() <-chan error { return f.failed }
func (f *fake) Ready() error         { return f.readyErr }

func group(fakes ...*fake) (*lifecycle.Group, *[]string) {
	journal := &[]string{}
	g := lifecycle.NewGroup(slog.New(slog.DiscardHandler))
	for _, f := range fakes {
		f.journal = journal
		g.Add(f.name, f)
	}
	return g, journal
}

func expect(t *testing.T, journal *[]string, want string) {
	t.Helper()
	if got := strings.Join(*journal, ", "); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestOrder(t *testing.T) {
	g, journal := group(&fake{name: "a"}, &fake{name: "b", stopErr: errors.New("stuck")}, &fake{name: "c"})
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	err := g.Stop(t.Context())
	if err == nil || !strings.Contains(err.Error(), "stop b: stuck") {
		t.Fatalf("got %v, want the error of b", err)
	}
	expect(t, journal, "start a, start b, start c, stop c, stop b, stop a")
}

func TestFailedStartStopsThoseBefore(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // The others are stopped in order even when the start was given up.
	g, journal := group(&fake{name: "a"}, &fake{name: "b", startErr: errors.New("port in use")}, &fake{name: "c"})
	err := g.Start(ctx)
	if err == nil || err.Error() != "start b: port in use" {
		t.Fatalf("got %v, want only the error of b", err)
	}
	expect(t, journal, "start a, start b, stop a")
}

func TestFirstFailureIsTheGroups(t *testing.T) {
	a := &fake{name: "a", failed: make(chan error, 1)}
	b := &fake{name: "b"}
	g, _ := group(a, b)
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.failed <- errors.New("disk gone")
	if err := <-g.Failed(); err.Error() != "a failed: disk gone" {
		t.Fatalf("got %v, want the failure of a", err)
	}
	if err := g.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestReadyNamesWhoIsNot(t *testing.T) {
	a := &fake{name: "a"}
	b := &fake{name: "b", readyErr: errors.New("fenced")}
	c := &fake{name: "c", readyErr: errors.New("loading")}
	g, _ := group(a, b, c)
	if got := strings.Split(g.Ready().Error(), "\n"); !slices.Equal(got, []string{"b: fenced", "c: loading"}) {
		t.Fatalf("got %q, want the reasons of b and c", got)
	}
	b.readyErr = nil
	c.readyErr = nil
	if err := g.Ready(); err != nil {
		t.Fatal(err)
	}
}

// blocked ignores its context in one step.
type blocked struct {
	fake
	step    string
	release <-chan struct{}
}

func (b *blocked) in(step string) error {
	if step == b.step {
		<-b.release
	}
	return nil
}

func (b *blocked) Start(context.Context) error { return b.in("start") }
func (b *blocked) Stop(context.Context) error  { return b.in("stop") }

func TestBlockedServiceIsAbandoned(t *testing.T) {
	for _, step := range []string{"start", "stop"} {
		synctest.Test(t, func(t *testing.T) {
			g, journal := group(&fake{name: "a"})
			g.Add("b", &blocked{step: step, release: t.Context().Done()})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := g.Start(ctx)
			if err == nil {
				err = g.Stop(ctx)
			}
			if !errors.Is(err, lifecycle.ErrStuck) {
				t.Errorf("blocked in %s: got %v, want ErrStuck", step, err)
			}
			expect(t, journal, "start a, stop a")
		})
	}
}

func TestFailureInterruptsTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &fake{name: "a", failed: make(chan error, 1)}
		want := errors.New("disk full")
		a.failed <- want
		g, _ := group(a)
		g.Add("waits for a", &blocked{step: "start", release: t.Context().Done()})
		if err := g.Start(t.Context()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	})
}
