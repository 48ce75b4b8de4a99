package confluent

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/schema"
)

// Each reason for a difference begins a row in the manual.
const (
	unknownToProtoc   = "a `.proto` text with an unknown option"
	onlyCR            = "a `.proto` text whose lines end in CR alone"
	numberAndList     = "a change between a Protobuf number without a label and a `repeated` one"
	movedAndChanged   = "a Protobuf field that changes its type as it enters or leaves a oneof"
	alternatives      = "JSON Schemas with alternatives"
	inSharedType      = "a property that is added to an open definition within alternatives"
	connectBytes      = "a change of type between two JSON Schemas that Connect has marked as bytes"
	metaSchema        = "a `$ref` to the meta-schema of a draft"
	usedBeforeDefined = "an Avro type that is used before its definition"
	laterBranch       = "an Avro default that fits only a later branch of its union"
)

// ownDifferences counts how often each reason applies with the default seeds, so that none can excuse a new fault.
var ownDifferences = map[string]int{
	unknownToProtoc: 2, onlyCR: 2, numberAndList: 6, movedAndChanged: 10, alternatives: 2, inSharedType: 0, connectBytes: 2, metaSchema: 0,
	usedBeforeDefined: 2, laterBranch: 1,
}

// lookupReasons are by the name of the history.
var lookupReasons = map[string]string{
	"CR line endings": onlyCR, "a type before its definition": usedBeforeDefined, "a default of the second branch": laterBranch,
}

func TestTheManualHasEachReason(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/architecture/schemas.md")
	must(t, err)
	for reason := range ownDifferences {
		if !strings.Contains(string(manual), "\n| "+reason) {
			t.Errorf("the manual has no row for %s", reason)
		}
	}
}

var (
	unknownName       = regexp.MustCompile(`unknown extension|the imported file .* is missing`)
	refersToDraft     = regexp.MustCompile(`"\$ref"\s*:\s*"https?://json-schema.org/`)
	hasAlternatives   = regexp.MustCompile(`"anyOf"|"oneOf"|"const"|"enum"|"type":\[`)
	kindsOfUnionForms = []string{"COMBINED_TYPE_CHANGED", "COMBINED_TYPE_SUBSCHEMAS_CHANGED", "SUM_TYPE_NARROWED", "TYPE_CHANGED"}
)

func acceptanceReason(source schema.Source, err error) string {
	switch {
	case unknownName.MatchString(fmt.Sprint(err)):
		return unknownToProtoc
	case err == nil && refersToDraft.MatchString(source.Text):
		return metaSchema
	}
	return ""
}

func verdictReason(reader, writer *schema.Schema, got []schema.Difference, want []string) string {
	kinds := slices.Clone(want) // Only one side has any.
	for _, d := range got {
		kinds = append(kinds, d.Kind)
	}
	only := func(allowed ...string) bool {
		return !slices.ContainsFunc(kinds, func(kind string) bool { return !slices.Contains(allowed, kind) })
	}
	r := reader.Text()
	w := writer.Text()
	switch {
	case len(got) == 0 && only(kindsOfUnionForms...) && hasAlternatives.MatchString(r+w):
		return alternatives
	case len(got) == 0:
		return ""
	case only("FIELD_NUMERIC_LABEL_CHANGED"):
		return numberAndList
	case only("FIELD_KIND_CHANGED", "FIELD_SCALAR_KIND_CHANGED") && strings.Count(r, "oneof") != strings.Count(w, "oneof"):
		return movedAndChanged
	case only("TYPE_CHANGED") && strings.Contains(r, `"connect.type":"bytes"`):
		return connectBytes
	case only("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL") && strings.Contains(r, `"anyOf":[{"$ref"`):
		return inSharedType
	}
	return ""
}
