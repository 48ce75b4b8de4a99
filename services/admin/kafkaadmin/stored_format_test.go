package kafkaadmin

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[SavedOffsets]().Check(t, "savedoffsets")
}
