package points

import "testing"

func TestAWriterThatHasJustStartedHasNotFailed(t *testing.T) {
	e, _ := envOf(t)
	if got := NewWriter(e, fixedClaims{}, nil).State().Failure; got != "" {
		t.Errorf("got the failure %q, want none", got)
	}
}
