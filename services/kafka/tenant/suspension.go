package tenant

import (
	"errors"
	"fmt"
)

// SuspendedKey holds a tenant's Suspension. NotSuspended is accepted as its value, and removes the key.
const (
	SuspendedKey = "suspended"
	NotSuspended = "false"
)

// Suspension is what the operator withholds from a tenant's clients. The zero value withholds nothing.
type Suspension string

const (
	// Suspended means that the clients cannot connect.
	Suspended Suspension = "true"
	// ReadOnly means that the clients can only describe, consume and commit.
	ReadOnly Suspension = "read-only"
)

// ErrSuspended is in the errors that tell clients of their tenant's suspension.
var ErrSuspended = errors.New("suspended by the cluster's operator")

// parseSuspension takes an unknown value, which a later release may have written, for the strictest.
func parseSuspension(value string) (Suspension, error) {
	switch s := Suspension(value); s {
	case Suspended, ReadOnly:
		return s, nil
	case NotSuspended:
		return "", nil
	}
	return Suspended, fmt.Errorf("expected %s, %s or %s", Suspended, ReadOnly, NotSuspended)
}

// CheckConnect says why the clients of a tenant, which may be nil, cannot connect.
func (t *Tenant) CheckConnect() error {
	if t == nil || t.Suspension != Suspended {
		return nil
	}
	return fmt.Errorf("tenant %s is %w", t.Name, ErrSuspended)
}

// CheckWrite says why the clients of a tenant, which may be nil, can neither produce nor change anything.
func (t *Tenant) CheckWrite() error {
	if t == nil || t.Suspension != ReadOnly {
		return t.CheckConnect()
	}
	return fmt.Errorf("tenant %s is %w, and can only consume and commit", t.Name, ErrSuspended)
}
