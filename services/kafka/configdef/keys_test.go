package configdef

import (
	"fmt"
	"go/format"
	"os"
	"strings"
	"testing"
)

// spellings are the words of configs' names that Go does not merely capitalize.
var spellings = strings.Fields(`ACL ACLs API CA CPU DeadLetterQueue GRPC HTTP ID IDs IO IP ISR JAAS JWKS JWT OAuthBearer OIDC OTLP RLMM RSM SASL SSL TLS TTL URL URLs`)

func identifier(name string) string {
	words := strings.Split(name, ".")
	for i, word := range words {
		words[i] = strings.ToUpper(word[:1]) + word[1:]
		for _, spelling := range spellings {
			if strings.EqualFold(spelling, word) {
				words[i] = spelling
			}
		}
	}
	return strings.Join(words, "")
}

func keyType(kind string, d Def) string {
	if strings.HasSuffix(d.Name, ".ms") && kind == "Broker" {
		return "MillisKey"
	}
	value := map[Type]string{Boolean: "bool", Int: "int", Short: "int", Long: "int64", Double: "float64", List: "[]string"}[d.Type]
	if strings.HasSuffix(d.Name, ".ms") {
		value = "int64"
	}
	if value == "" {
		value = "string"
	}
	return kind + "Key[" + value + "]"
}

func keysSource() ([]byte, error) {
	var code strings.Builder
	code.WriteString("// Code generated from the tables by make docs. DO NOT EDIT.\n\npackage configdef\n")
	for _, t := range []struct {
		kind string
		defs table
	}{{"Broker", brokerTable}, {"Topic", topicTable}, {"Group", groupTable}, {"ClientMetrics", clientMetricsTable}} {
		fmt.Fprintf(&code, "\n// The keys of the %sResource.\nconst (\n", t.kind)
		for _, d := range t.defs {
			name := identifier(d.Name)
			if t.kind == "ClientMetrics" || t.kind != "Broker" && brokerTable.get(d.Name) != nil {
				name = t.kind + name
			}
			fmt.Fprintf(&code, "%s %s = %q\n", name, keyType(t.kind, d), d.Name)
		}
		code.WriteString(")\n")
	}
	return format.Source([]byte(code.String()))
}

func TestGeneratedKeys(t *testing.T) {
	const file = "keys_generated.go"
	want, err := keysSource()
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("CHANCERY_UPDATE") != "" {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != string(want) {
		t.Errorf("%s differs from the tables (%v): run make docs", file, err)
	}
}
