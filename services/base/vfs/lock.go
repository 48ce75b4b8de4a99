package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Lock takes an exclusive lock on a file until the returned file is closed. It is a POSIX record lock, like Kafka's, so the
// two exclude each other, but it does not exclude other parts of the same process. If the lock is held, the error is a
// *LockedError.
func Lock(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	whole := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &whole); err != nil {
		return nil, &LockedError{Name: name, Err: errors.Join(err, f.Close())}
	}
	return f, nil
}

// LockedError means that another process holds the lock.
type LockedError struct {
	Name string
	Err  error
}

// Error says what is locked.
func (e *LockedError) Error() string {
	return fmt.Sprintf("%s is locked: another process uses the directory: %v", e.Name, e.Err)
}

// Unwrap is why the lock could not be taken.
func (e *LockedError) Unwrap() error { return e.Err }
