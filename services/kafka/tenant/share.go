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
)
