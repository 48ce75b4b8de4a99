package users

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestEachUserHasItsOwnResult(t *testing.T) {
	loader := metadata.NewLoader(metadata.Empty("c"))
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}}}
	want := map[string]errcode.Code{"missing": errcode.ResourceNotFound}
	add := func(name string, mechanism int8, iterations int32, code errcode.Code) {
		want[name] = code
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p"),
		})
	}
	add("good", 1, 4096, errcode.None)
	add("", 1, 4096, errcode.UnacceptableCredential)
	add("few", 1, 4095, errcode.UnacceptableCredential)
	add("many", 1, 16385, errcode.UnacceptableCredential)
	add("mechanism", 3, 4096, errcode.UnsupportedSaslMechanism)
	add("twice", 1, 4096, errcode.DuplicateResource)
	add("twice", 2, 4096, errcode.DuplicateResource)
	at := Rules{Image: loader.Image(), Grants: tenantlimit.NewGrants(loader.Image(), nil), Logger: slog.New(slog.DiscardHandler)}
	records, resp := at.Alter(req)
	if err := loader.Add(0, 1, records); err != nil {
		t.Fatal(err)
	}
	image := loader.Take().Image()
	results := resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results
	if len(results) != len(want) {
		t.Errorf("got %d results, want %d", len(results), len(want))
	}
	for _, r := range results {
		if got, stored := errcode.Code(r.ErrorCode), image.ScramCredential(r.User, 1) != nil; got != want[r.User] || stored != (r.User == "good") {
			t.Errorf("user %q: got %v, stored=%v; want %v, stored only without an error", r.User, got, stored, want[r.User])
		}
	}
}
