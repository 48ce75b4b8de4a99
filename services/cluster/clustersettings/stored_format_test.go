package clustersettings

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[declaration]().Check(t, "declaration")
	golden.JSON[declaration]().Check(t, "declaration-with-setup")
	golden.JSON[declaration]().Check(t, "declaration-with-open-listeners")
	golden.JSON[declaration]().Check(t, "declaration-with-admin-address")
	golden.JSON[origin]().Check(t, "origin")
	golden.JSON[StoreMarker]().Check(t, "store-marker")
}
