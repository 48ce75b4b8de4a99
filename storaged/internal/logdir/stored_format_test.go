package logdir

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[cleanShutdown]().Check(t, "cleanshutdown")
}
