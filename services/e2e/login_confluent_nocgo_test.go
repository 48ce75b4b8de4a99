//go:build !cgo

package e2e_test

import (
	"testing"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit/need"
)

func confluentLogin(t *testing.T, _ credentials) func([]byte) error {
	need.Met(t, "librdkafka", clients.ErrNoCgo)
	return nil
}
