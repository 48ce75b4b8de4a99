package streams

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/golden"
)

// This also fails if kmsg gets a field that the records lack.
func TestConversionsKeepEveryField(t *testing.T) {
	fields := func(v any) string {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return strings.NewReplacer(`,"UnknownTags":{}`, "", `,"Description":null`, "").Replace(string(text))
	}
	topology := golden.Filled[kmsg.StreamsGroupHeartbeatRequestTopology]()
	description := golden.Filled[kmsg.TopologyDescription]()
	stored := StoredTopology(&topology)
	for name, c := range map[string]struct{ got, want any }{
		"stored topology":      {stored, topology},
		"described topics":     {WireTopics(stored.Subtopologies[0].StateChangelogTopics), topology.Subtopologies[0].StateChangelogTopics},
		"stored description":   {StoredDescription(&description), description},
		"returned description": {WireDescription(StoredDescription(&description)), description},
	} {
		if got, want := fields(c.got), fields(c.want); got != want {
			t.Errorf("%s: got\n%s, want\n%s", name, got, want)
		}
	}
}
