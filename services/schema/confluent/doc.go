// Package confluent compares the schema registry with Confluent's Java libraries, which are its specification.
//
// With CONFLUENT_CLASSPATH the tests ask those libraries, and run their client, serializers and converters against the registry's
// rules. Without it they use the answers in testdata/answers.jsonl, which CHANCERY_UPDATE=1 records again.
package confluent
