package reports

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
)

func TestARestoreNamesOnlyVisibleGroups(t *testing.T) {
	acls, err := authorizer.NewOfCluster(map[string]string{"authorizer.class.name": authorizer.StandardAuthorizer}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	z := acls.In(metadata.Empty("id"))
	alice := Viewer{Access: z.Begin(metadata.Empty("c"), api.Lookup(kmsg.Metadata), authorizer.Client{})}
	for _, c := range []struct {
		viewer     Viewer
		note, want string
	}{
		{alice, `group "a \"b\"" has members`, "a group has members"},
		{alice, "skipped offsets 1 to 2", "skipped offsets 1 to 2"},
		{Viewer{Tenant: "_t000000-"}, `group "_t000000-g" has members`, `group "g" has members`},
		{Viewer{Tenant: "_t000000-"}, `group "_t111111-g" has not got its offsets back`, ""},
	} {
		if got := c.viewer.restoreNote(c.note); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
