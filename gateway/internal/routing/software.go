package routing

import (
	"fmt"
	"strings"
)

// KeysByAddress reports whether client software, as ApiVersions names it, may take two nodes with one address for the same
// node. KafkaJS then drops records without an error, and librdkafka before 2.10 stops reading partitions.
//
// KafkaJS sends no name and wrappers of librdkafka choose their own, so all software is suspect unless it is known to be safe.
func KeysByAddress(name, version string) bool {
	switch {
	case name == javaSoftware, name == "kgo", name == "sarama", name == "kafka-python":
		return false
	case name == "librdkafka", strings.HasPrefix(name, "confluent-kafka-"):
		if _, library, ok := strings.Cut(version, "rdkafka-"); ok {
			version = library
		}
		return !atLeast(version, 2, 10)
	}
	return true
}

// javaSoftware is the software name of Apache Kafka's own clients.
const javaSoftware = "apache-kafka-java"

func atLeast(version string, major, minor int) bool {
	var a, b int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &a, &b)
	return err == nil && (a > major || a == major && b >= minor)
}
