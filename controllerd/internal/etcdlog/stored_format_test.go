package etcdlog

import (
	"testing"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[identity]().Check(t, "identity")
	golden.JSON[manifest]().Check(t, "manifest")
	golden.JSON[metalog.Holder]().Check(t, "holder")
}
