package scram

import "github.com/twmb/franz-go/pkg/kmsg"

// purposeTag is the number of a tagged field of AlterUserScramCredentials, far above those that Kafka assigns.
const purposeTag = 0x43484f

// Purpose marks a request that sets one user's password for both mechanisms at once. Apache Kafka refuses such a
// request with DUPLICATE_RESOURCE, so it cannot set the password and ignore the purpose.
type Purpose string

const (
	// HandOver means that the password's holder knows of one mechanism only. The next change for either ends it for both.
	HandOver Purpose = "hand-over"
	// Revoke closes the user's connections, and ends its delegation tokens.
	Revoke Purpose = "close-connections"
)

// Mark gives a request the purpose.
func (p Purpose) Mark(q *kmsg.AlterUserSCRAMCredentialsRequest) {
	q.UnknownTags.Set(purposeTag, []byte(p))
}

// PurposeOf returns the purpose of a request; empty for one of Kafka's.
func PurposeOf(q *kmsg.AlterUserSCRAMCredentialsRequest) (p Purpose) {
	q.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == purposeTag {
			p = Purpose(value)
		}
	})
	return p
}
