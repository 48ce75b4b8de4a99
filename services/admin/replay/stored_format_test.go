package replay

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[bookmark]().Check(t, "bookmark")
}
