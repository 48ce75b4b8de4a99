package schema

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// branching takes twice the steps for each level of arrays. Its pattern needs to be settled, and its repeated type to be relaxed.
	branching = `{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}],"patternProperties":{"^(?!id$)":{"type":["string","string"]}}}`
	fits      = `[[{"id":1,"name":"n"}]]`
)

func TestACheckDoesNotWaitForAnother(t *testing.T) {
	s := parse(t, JSON, branching)
	copies := s.parsed.(*jsonSchema).guarded
	root, err := copies.compile()
	if err != nil {
		t.Fatal(err)
	}
	spare := adapt(root)
	copies.spares.New = func() any { return spare } // A pool may drop what is put into it.
	tooDeep := strings.Repeat("[", 200) + strings.Repeat("]", 200)
	for _, payload := range []string{tooDeep, fits, `{"name":1}`} {
		want := s.Check([]byte(payload))
		copies.mu.Lock()
		got := s.Check([]byte(payload))
		copies.mu.Unlock()
		if fmt.Sprint(got) != fmt.Sprint(want) || (got == nil) != (payload == fits) || errors.Is(got, errTooManySteps) != (payload == tooDeep) {
			t.Errorf("%.30s: got %v from a copy, want %v", payload, got, want)
		}
	}
}

func TestNoMoreChecksRunThanThereAreCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := parse(t, JSON, branching)
		copies := s.parsed.(*jsonSchema).guarded
		var begun atomic.Int64
		mayEnd := make(chan struct{})
		copies.spares.New = func() any {
			root, _ := copies.compile()
			root.Format = &jsonschema.Format{Validate: func(any) error {
				begun.Add(1)
				<-mayEnd
				return nil
			}}
			return adapt(root)
		}
		copies.mu.Lock()
		defer copies.mu.Unlock()
		cores := runtime.GOMAXPROCS(0)
		var checks sync.WaitGroup
		for range cores + 3 {
			checks.Go(func() {
				if err := s.Check([]byte("true")); err != nil {
					t.Errorf("got %v, want no error", err)
				}
			})
		}
		synctest.Wait()
		if got := begun.Load(); got != int64(cores) {
			t.Errorf("got %d checks at once, want %d", got, cores)
		}
		close(mayEnd)
		checks.Wait()
	})
}

func TestACopyIsDueOnceWaitingHasCostAsMuch(t *testing.T) {
	copies := parse(t, JSON, branching).parsed.(*jsonSchema).guarded
	steps, _ := copies.first.validate(true, 0, 0)
	copies.compileSteps = 3 * steps
	for i, want := range []bool{false, false, true, false, false, true} {
		if got, err := copies.validateAfterWaiting(true, 0, 0); got != want || err != nil {
			t.Errorf("check %d: got %v, %v; want %v", i, got, err, want)
		}
	}
}

func TestConcurrentChecksCountTheirOwnSteps(t *testing.T) {
	s := parse(t, JSON, branching)
	s.parsed.(*jsonSchema).guarded.compileSteps = 0
	tooDeep := strings.Repeat("[", 1000) + strings.Repeat("]", 1000)
	var checks sync.WaitGroup
	for range 4 {
		checks.Go(func() {
			if err := s.Check([]byte(tooDeep)); !errors.Is(err, errTooManySteps) {
				t.Errorf("got %v, want %v", err, errTooManySteps)
			}
			for range 100 {
				if err := s.Check([]byte(fits)); err != nil {
					t.Errorf("got %v, want no error", err)
				}
			}
		})
	}
	checks.Wait()
}
