package topicpolicy

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[Rule]().Check(t, "rule")
	golden.JSON[Rule]().Check(t, "rule-except")
}
