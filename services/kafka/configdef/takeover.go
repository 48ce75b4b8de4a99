package configdef

import (
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// TakeoverTopic is the identity that a topic had in the cluster whose log directories are being taken over.
type TakeoverTopic struct {
	ID uuid.UUID
	// LeaderEpoch is at least the last leader epoch of each of its partitions.
	LeaderEpoch int32
}

// TakeoverTopics returns the setting takeover.topics by topic name.
func (n *Node) TakeoverTopics() map[string]TakeoverTopic {
	topics, _ := parseTakeoverTopics(TakeoverTopics.Of(n)) // checked when the configuration was read
	return topics
}

func validTakeoverTopics(_ *Def, v Value) error {
	_, err := parseTakeoverTopics(v.List)
	return err
}

func parseTakeoverTopics(entries []string) (map[string]TakeoverTopic, error) {
	topics := make(map[string]TakeoverTopic, len(entries))
	for _, entry := range entries {
		name, rest, _ := strings.Cut(entry, ":")
		idText, epochText, _ := strings.Cut(rest, ":")
		id, idErr := uuid.Parse(idText)
		epoch, epochErr := strconv.ParseUint(epochText, 10, 30)
		if name == "" || idErr != nil || epochErr != nil || id.IsZero() {
			return nil, errcode.InvalidConfig.Errorf("takeover.topics: %q is not NAME:TOPIC_ID:LEADER_EPOCH, such as orders:q1Sh-9_ISia_zwGINzRvyQ:4", entry)
		}
		for other, t := range topics {
			if other == name || t.ID == id {
				return nil, errcode.InvalidConfig.Errorf("takeover.topics: %q repeats the name or the id of %s", entry, other)
			}
		}
		topics[name] = TakeoverTopic{ID: id, LeaderEpoch: int32(epoch)}
	}
	return topics, nil
}
