package routing

import (
	"fmt"
	"slices"
	"strings"
)

func isLibrdkafka(name string) bool {
	return name == "librdkafka" || strings.HasPrefix(name, "confluent-kafka-")
}

// librdkafkaVersion returns the version of librdkafka that the software is known to use.
func librdkafkaVersion(name, version string) (string, bool) {
	if !isLibrdkafka(name) {
		return "", false
	}
	if _, library, ok := strings.Cut(version, "rdkafka-"); ok {
		return library, true
	}
	return version, true
}

// CanHangAfterRebootstrap reports whether software is known to use a librdkafka that returns to its bootstrap servers, after which its
// transactions can hang. Versions before 2.10 never return, and have no setting for it.
func CanHangAfterRebootstrap(name, version string) bool {
	library, ok := librdkafkaVersion(name, version)
	return ok && atLeast(library, 2, 10)
}

// javaSoftware is the software name of Apache Kafka's own clients.
const javaSoftware = "apache-kafka-java"

func atLeast(version string, minimum ...int) bool {
	var major, minor, patch int
	parts, _ := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch) // The patch may be missing.
	return parts >= 2 && slices.Compare([]int{major, minor, patch}, minimum) >= 0
}
