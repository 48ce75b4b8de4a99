package schema

import (
	"runtime"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// bytesPerStep is how much text takes about as long as one step of a check.
const bytesPerStep = 16

// compileSteps estimates the compiler's time in steps of a check.
func compileSteps(subschemas, textBytes int) int {
	const stepsPerSubschema, pairsPerStep = 100, 50
	return subschemas*stepsPerSubschema + subschemas*subschemas/pairsPerStep + textBytes/bytesPerStep
}

// guardedCopies lets one goroutine for each core check records against a guarded schema, each with a copy of its own.
//
// To compile a copy can take seconds, where waiting for the first would take microseconds. So one is compiled only when the checks that
// had to wait have done as much work as that. Compiling thus takes no more time than checking, whatever the schema and the traffic.
// The garbage collector takes back the copies that are no longer used.
type guardedCopies struct {
	compile      func() (*jsonschema.Schema, error)
	compileSteps int
	spares       sync.Pool
	// running has a place for each core. More checks at once would be no faster, and a costly one holds tens of megabytes.
	running chan struct{}

	mu    sync.Mutex
	first *guardedSchema
	// waitedSteps is the work of the checks that have waited for mu since a copy was last compiled.
	waitedSteps int
}

func newGuardedCopies(first *guardedSchema, compile func() (*jsonschema.Schema, error), compileSteps int) *guardedCopies {
	return &guardedCopies{first: first, compile: compile, compileSteps: compileSteps, running: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

func (c *guardedCopies) validate(value any, bytes, levels int) error {
	c.running <- struct{}{}
	defer func() { <-c.running }()
	if c.mu.TryLock() {
		defer c.mu.Unlock()
		_, err := c.first.validate(value, bytes, levels)
		return err
	}
	if spare, ok := c.spares.Get().(*guardedSchema); ok {
		defer c.spares.Put(spare)
		_, err := spare.validate(value, bytes, levels)
		return err
	}
	isCopyDue, err := c.validateAfterWaiting(value, bytes, levels)
	if isCopyDue {
		root, _ := c.compile() // It has succeeded for the first copy.
		c.spares.Put(adapt(root))
	}
	return err
}

func (c *guardedCopies) validateAfterWaiting(value any, bytes, levels int) (isCopyDue bool, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	steps, err := c.first.validate(value, bytes, levels)
	c.waitedSteps += steps + bytes/bytesPerStep
	if c.waitedSteps < c.compileSteps {
		return false, err
	}
	c.waitedSteps = 0
	return true, err
}
