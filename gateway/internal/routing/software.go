package routing

import (
	"fmt"
	"slices"
	"strings"
)

// KeysByAddress reports whether client software, as ApiVersions names it, may take two nodes with one address for the same
// node. KafkaJS then drops records without an error, and librdkafka before 2.10 stops reading partitions.
//
// KafkaJS sends no name and wrappers of librdkafka choose their own, so all software is suspect unless it is known to be safe.
func KeysByAddress(name, version string) bool {
	if library, ok := librdkafkaVersion(name, version); ok {
		return !atLeast(library, 2, 10)
	}
	return name != javaSoftware && name != "kgo" && name != "sarama" && name != "kafka-python"
}

// ReportsAllBrokersDown reports whether one closed connection may make client software tell its application that the cluster is down.
// librdkafka does so when each broker's latest connection has ended. Only since 2.11.1 does a new connection to any broker clear that.
func ReportsAllBrokersDown(name, version string, brokers int) bool {
	library, ok := librdkafkaVersion(name, version)
	return ok && (brokers <= 1 || !atLeast(library, 2, 11, 1))
}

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

// javaSoftware is the software name of Apache Kafka's own clients.
const javaSoftware = "apache-kafka-java"

func atLeast(version string, minimum ...int) bool {
	var major, minor, patch int
	parts, _ := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch) // The patch may be missing.
	return parts >= 2 && slices.Compare([]int{major, minor, patch}, minimum) >= 0
}
