package tenant

// The actions that let a tenant read another's topic, and end that. Their requests name the reader.
const (
	Share   Action = "share"
	Unshare Action = "unshare"
)

// The configs of those requests. Unshare needs only one of them.
const (
	// SharedTopicKey holds the topic, as the operator names it.
	SharedTopicKey = "topic"
	// SharedAsKey holds the reader's name for it, which by default is the owner's.
	SharedAsKey = "as"
	// AcceptCollisionsKey is true to share a topic whose schema ids mean other schemas for the reader. The gateway takes it out of the
	// request. Flags and files have the same word for all that brings records under another registry.
	AcceptCollisionsKey = "accept-schema-collisions"
)

// ShareConfigs returns the configs of a request. It has AcceptCollisionsKey only if that is true, since Unshare refuses the key.
func ShareConfigs(topic, as string, acceptsCollisions bool) map[string][]string {
	configs := map[string][]string{SharedTopicKey: {topic}, SharedAsKey: {as}}
	if acceptsCollisions {
		configs[AcceptCollisionsKey] = []string{"true"}
	}
	return configs
}
