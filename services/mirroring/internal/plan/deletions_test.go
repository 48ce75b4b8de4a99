package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestWhenADeletedCopyGoes(t *testing.T) {
	const prefix, name = "_t4k3x9q-", "_t4k3x9q-a.b"
	deleted := time.UnixMilli(1_000_000)
	later := deleted.Add(mirror.DeletedCopyTime + time.Second)
	listed := map[tenant.Prefix]bool{prefix: true}
	copies := Mirrors{name: {
		Local: &metadata.Topic{Name: name}, Topic: &mirror.Topic{State: mirror.Mirroring, SourceID: "old", DeletedMs: deleted.UnixMilli()},
	}}
	for what, c := range map[string]struct {
		Deletions
		want string
	}{
		"within its day":              {Deletions{Listed: listed, Now: deleted.Add(time.Hour)}, ""},
		"after its day":               {Deletions{Listed: listed, Now: later}, "follow-deletion true"},
		"while the time is in doubt":  {Deletions{Listed: listed}, ""},
		"if the source lacks its own": {Deletions{Now: later}, ""},
		"if its name is taken":        {Deletions{Listed: listed, Topics: map[string]SourceTopic{name: {ID: "new"}}}, "follow-deletion true"},
		"if a like name is taken":     {Deletions{Listed: listed, Topics: map[string]SourceTopic{prefix + "a_b": {ID: "new"}}}, "follow-deletion true"},
		"if the source has it again":  {Deletions{Listed: listed, Now: later, Topics: map[string]SourceTopic{name: {ID: "old"}}}, "resync false"},
	} {
		got := lists.Map(c.Changes(nil, copies), func(c mirror.Change) string { return fmt.Sprint(c.Action, " ", c.Delete) })
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", what, got, c.want)
		}
	}
}
