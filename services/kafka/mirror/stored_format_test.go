package mirror

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[Link]().Check(t, "link")
	golden.JSON[Topic]().Check(t, "topic")
	golden.JSON[Partition]().Check(t, "partition")
	golden.JSON[Outcome]().Check(t, "outcome")
}
