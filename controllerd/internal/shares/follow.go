package shares

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Obstacle says why a share is left out.
type Obstacle struct {
	Reason string
	// AwaitedTopic is set if the share lacks only that.
	AwaitedTopic string
}

// Follow replaces the shares that a tenant has here by those of its source. It returns why some are left out, by the reader's names.
func Follow(image *metadata.Image, source *mirror.TenantCopy, local []mirror.Share) (records []metarecord.Record, leftOut map[string]Obstacle) {
	leftOut = map[string]Obstacle{}
	wanted := map[string]uuid.UUID{}
	for _, share := range source.Shares {
		switch topic := image.TopicByName(share.Topic); {
		case topic == nil:
			leftOut[share.As] = Obstacle{Reason: "its topic " + share.Topic + " is not here; the link must copy that topic, or its owner", AwaitedTopic: share.Topic}
		case !isSameTopic(image, topic, share):
			leftOut[share.As] = Obstacle{Reason: "the topic " + share.Topic + " here is not the source's"}
		case kafka.CheckTopicName(source.Prefix.Add(share.As)) != nil || source.Prefix.Owns(share.Topic):
			leftOut[share.As] = Obstacle{Reason: "it is no valid share"}
		case image.TopicByName(source.Prefix.Add(share.As)) != nil:
			leftOut[share.As] = Obstacle{Reason: "the tenant has a topic of that name here; delete it"}
		default:
			wanted[share.As] = topic.ID
		}
	}
	for _, share := range local {
		if _, isWanted := wanted[share.As]; !isWanted {
			records = append(records, metadata.UnshareRecord(source.Prefix, share.As))
		}
	}
	stored := metadata.StoredShares(image, source.Prefix)
	for _, share := range source.Shares {
		if id, isWanted := wanted[share.As]; isWanted && stored[share.As] != id {
			records = append(records, metadata.ShareRecord(source.Prefix, share.As, id))
		}
	}
	return records, leftOut
}

// isSameTopic reports whether one of two topics is or was a mirror of the other. A name alone could be that of somebody else's topic.
func isSameTopic(image *metadata.Image, topic *metadata.Topic, share mirror.Share) bool {
	state := image.Mirrors().Topic(topic.ID)
	return topic.ID.String() == share.SourceID || state != nil && state.SourceID == share.TopicID
}
