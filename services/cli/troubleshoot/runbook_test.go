package troubleshoot

import (
	"testing"
)

func TestErrorsAreFoundByTheNamesThatClientsPrint(t *testing.T) {
	names := map[string]string{
		"NotEnoughReplicasException": "NOT_ENOUGH_REPLICAS", "org.apache.kafka.common.errors.PolicyViolationException": "POLICY_VIOLATION",
		"RecordTooLargeException": "MESSAGE_TOO_LARGE", "TopicAuthorizationException": "TOPIC_AUTHORIZATION_FAILED",
		"KafkaStorageException": "KAFKA_STORAGE_ERROR", "UNKNOWN_TOPIC_OR_PART": "UNKNOWN_TOPIC_OR_PARTITION",
		"RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE": "MESSAGE_TOO_LARGE", "NOT_LEADER_FOR_PARTITION": "NOT_LEADER_OR_FOLLOWER",
		"CommitFailedException": "UNKNOWN_MEMBER_ID", "MessageSizeTooLargeError": "MESSAGE_TOO_LARGE",
		"ErrUnknownTopicOrPart": "UNKNOWN_TOPIC_OR_PARTITION", "kafka.ErrMsgSizeTooLarge": "MESSAGE_TOO_LARGE",
		"RD_KAFKA_RESP_ERR__MSG_TIMED_OUT": "REQUEST_TIMED_OUT", "RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION": "INVALID_TOPIC_EXCEPTION",
		"Broker: Message size too large": "MESSAGE_TOO_LARGE", "Local: Message timed out": "REQUEST_TIMED_OUT",
		"Broker: Topic authorization failed": "TOPIC_AUTHORIZATION_FAILED", "Broker: Not enough in-sync replicas": "NOT_ENOUGH_REPLICAS",
		"TopicAuthorizationFailedError": "TOPIC_AUTHORIZATION_FAILED", "Broker: Unknown topic or partition.": "UNKNOWN_TOPIC_OR_PARTITION",
	}
	for _, code := range errorCodes() {
		names[code.Name()] = code.Name()
	}
	for _, word := range []string{"topic", "commit"} {
		if got, ok := errorNamed(word); ok {
			t.Errorf("%s: got %v, want no error of that name", word, got)
		}
	}
	for name, want := range names {
		if got, ok := errorNamed(name); !ok || got.Name() != want {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
}
