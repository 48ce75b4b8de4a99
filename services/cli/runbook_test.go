package cli

import "testing"

func TestErrorsAreFoundByTheNamesThatClientsPrint(t *testing.T) {
	names := map[string]string{
		"NotEnoughReplicasException": "NOT_ENOUGH_REPLICAS", "org.apache.kafka.common.errors.PolicyViolationException": "POLICY_VIOLATION",
		"RecordTooLargeException": "MESSAGE_TOO_LARGE", "TopicAuthorizationException": "TOPIC_AUTHORIZATION_FAILED",
		"KafkaStorageException": "KAFKA_STORAGE_ERROR", "UNKNOWN_TOPIC_OR_PART": "UNKNOWN_TOPIC_OR_PARTITION",
		"RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE": "MESSAGE_TOO_LARGE", "NOT_LEADER_FOR_PARTITION": "NOT_LEADER_OR_FOLLOWER",
	}
	for _, code := range errorCodes() {
		names[code.Name()] = code.Name()
	}
	for name, want := range names {
		if got, ok := errorNamed(name); !ok || got.Name() != want {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
}
