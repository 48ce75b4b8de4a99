package mirror

import (
	"encoding/json"
	"fmt"
	"strconv"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// TrialStage is how far the trial of a tenant is. A trial opens the tenant's copy for writes, and never touches the source. The tenant counts
// as copied all the time, so its users, ACLs and settings go on following. The link's instance takes a trial from each stage to the next.
type TrialStage string

// The stages, in their order.
const (
	// TrialBeginning lasts until the groups' offsets are saved in the metadata.
	TrialBeginning TrialStage = "beginning"
	// TrialOpen has sealed the topics as a failover does. The tenant can append, commit and create topics.
	TrialOpen TrialStage = "open"
	// TrialEnding lasts until the topics are cut where their mirrors had ended, and the new ones are deleted.
	TrialEnding TrialStage = "ending"
	// TrialRestoring lasts until the cuts are confirmed, and the groups have their saved offsets again. Their clients wait meanwhile.
	TrialRestoring TrialStage = "restoring"
)

// GroupOffset is a group's position in a partition, with stored names.
type GroupOffset struct {
	Group     string `json:"group"`
	Share     bool   `json:"share,omitempty"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
}

// TrialResource returns the name of the resource with the offsets that a tenant's groups had before its trial.
func TrialResource(p tenant.Prefix) string { return "trial:" + string(p) }

// EncodeOffsets returns the configs of a TrialResource, which are the pieces of one JSON array under the keys 0, 1 and so on.
func EncodeOffsets(offsets []GroupOffset) map[string]string {
	text, _ := json.Marshal(offsets) // They hold only strings and integers.
	configs := map[string]string{}
	for i, piece := range pieces(text) {
		configs[strconv.Itoa(i)] = piece
	}
	return configs
}

// ParseOffsets reverses EncodeOffsets. It fails for a resource that does not exist, which must not pass for a tenant without offsets.
func ParseOffsets(configs map[string]string) (offsets []GroupOffset, _ error) {
	var text []byte
	for i := range len(configs) {
		text = append(text, configs[strconv.Itoa(i)]...)
	}
	if err := json.Unmarshal(text, &offsets); err != nil {
		return nil, fmt.Errorf("the offsets that were saved before the trial cannot be read: %w", err)
	}
	return offsets, nil
}
