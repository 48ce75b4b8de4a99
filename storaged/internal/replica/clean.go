package replica

import (
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
)

// LogDir is the path of the log directory; empty when it is not known.
func (r *Replica) LogDir() string {
	if d := r.Dir(); d != nil {
		return d.Path()
	}
	return ""
}

// Write runs a function in the loop, as the log's writer, and returns its error. It returns log.ErrClosed if the log is no
// longer in use.
func (r *Replica) Write(f func() error) error {
	err := log.ErrClosed
	r.Do(func() {
		if !r.usable() {
			return
		}
		// The old log is closed when the replica moves to another directory; that is not a failure.
		err = f()
		if errcode.Of(err) == errcode.KafkaStorageError && !errors.Is(err, log.ErrClosed) {
			r.fail(fmt.Errorf("write: %w", err))
		}
	})
	return err
}
