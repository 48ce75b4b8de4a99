package naming

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// EndedShareKey holds, in metadata.PastOf a reader, the id of the topic that was last shared under one of the reader's names.
func EndedShareKey(as string) string { return "unshared/" + as }

// OfEndedShare reports whether a stored name stood for a shared topic. Such a topic is not created automatically: the consumers that
// still ask for it would get an empty one, which would also keep the share from beginning again.
func OfEndedShare(image metadata.Reader, name string) bool {
	reader := tenant.PrefixOf(name)
	return image.Config(metadata.ResourcePast, metadata.PastOf(reader))[EndedShareKey(reader.Cut(name))] != ""
}
