package e2e_test

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// foldedView makes every other client, from number 0, pass for unknown software that is too old for ApiVersions 4. Without
// node.ports such a client is shown one broker for each gateway.
func foldedView(number int) []kgo.Opt {
	if number%2 != 0 {
		return nil
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), 3)
	return []kgo.Opt{kgo.SoftwareNameAndVersion("unknown", "1"), kgo.MaxVersions(versions)}
}
