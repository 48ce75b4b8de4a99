package cli

import (
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// acceptCollisionsFlag is for the commands that bring records under another schema registry.
func acceptCollisionsFlag(f *pflag.FlagSet, accepts *bool) {
	f.BoolVar(accepts, tenant.AcceptCollisionsKey, false, "go on even if the records' schema ids mean other schemas in their readers' registry")
}
