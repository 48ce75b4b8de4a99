package confluent

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"testing"
)

// answer is what Confluent's libraries say about one version.
type answer struct {
	Name    string
	Refused bool
	// Printed is what a client sends once it has parsed the text, and Generated what it sends for a Protobuf descriptor.
	Printed, Generated *spelling
	Normalized         string
	// Backward and Forward are the kinds of conflicts with the version before.
	Backward, Forward []string
}

// spelling is a text with the indexes that a serializer writes for each message, without and with normalize.schemas.
type spelling struct {
	Text                       string
	Indexes, NormalizedIndexes map[string][]int
}

func classpath() string { return os.Getenv("CONFLUENT_CLASSPATH") }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func runOracle(t *testing.T, histories []history, registryAddress string) []byte {
	var input, complaints bytes.Buffer
	for _, h := range histories {
		must(t, json.NewEncoder(&input).Encode(h))
	}
	// The libraries would fetch any $ref that is a URL. The policy lets them connect only to the registry.
	options := []string{
		"-Djava.security.manager", "-Djava.security.policy=testdata/oracle.policy", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
	}
	classes := t.TempDir()
	output, err := exec.CommandContext(t.Context(), "javac", "-proc:none", "-cp", classpath(), "-d", classes, "testdata/Oracle.java").CombinedOutput()
	if err != nil {
		t.Fatalf("javac: %v\n%s", err, output)
	}
	if registryAddress != "" {
		options = append(options, "-Dregistry="+registryAddress)
	}
	options = append(options, "-cp", classes+string(os.PathListSeparator)+classpath(), "Oracle")
	java := exec.CommandContext(t.Context(), "java", options...)
	java.Stdin = &input
	java.Stderr = &complaints
	output, err = java.Output()
	if err != nil {
		t.Fatalf("java: %v\n%s", err, &complaints)
	}
	return output
}

// answersTo asks the libraries if they are there, and otherwise reads their answers from a file.
func answersTo(t *testing.T, histories []history, file string) map[string][]answer {
	var lines []byte
	if classpath() == "" {
		var err error
		lines, err = os.ReadFile(file)
		must(t, err)
	} else {
		lines = runOracle(t, histories, "")
		if os.Getenv("CHANCERY_UPDATE") != "" {
			must(t, os.WriteFile(file, lines, 0o644))
		}
	}
	byName := map[string][]answer{}
	for line := range bytes.Lines(lines) {
		var a answer
		must(t, json.Unmarshal(line, &a))
		byName[a.Name] = append(byName[a.Name], a)
	}
	return byName
}
