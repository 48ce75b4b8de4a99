//go:build !cgo

package e2e_test

import "testing"

func confluentLogin(t *testing.T, _ credentials) func([]byte) error {
	t.Skip("librdkafka needs cgo")
	return nil
}
