package confluent

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"chancery.example/chancery.git/services/schema"
)

var folder = flag.String("schemas", "", "a folder with files HISTORY/VERSION.avsc, .json or .proto, and below include/ those that they import")

func TestSchemasInAFolder(t *testing.T) {
	if *folder == "" {
		t.Skip("-schemas is not set")
	}
	formats := map[string]schema.Format{".avsc": schema.Avro, ".json": schema.JSON, ".proto": schema.Protobuf}
	entries, err := os.ReadDir(*folder)
	must(t, err)
	var histories []history
	for _, entry := range entries {
		files, err := filepath.Glob(filepath.Join(*folder, entry.Name(), "*.*"))
		must(t, err)
		h := history{Name: entry.Name()}
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			imports := importsOf(string(text), map[string]bool{})
			h.Versions = append(h.Versions, schema.Source{Format: formats[filepath.Ext(file)], Text: string(text), Imports: imports})
		}
		histories = append(histories, h)
	}
	compareAll(t, histories, answersTo(t, histories, filepath.Join(*folder, "answers.jsonl")))
}

var importLine = regexp.MustCompile(`(?m)^import (?:public )?"(.+)";`)

// importsOf leaves out the files that the folder lacks, which may be built in.
func importsOf(text string, seen map[string]bool) (imports []schema.Import) {
	for _, match := range importLine.FindAllStringSubmatch(text, -1) {
		name := match[1]
		imported, err := os.ReadFile(filepath.Join(*folder, "include", name))
		if err != nil || seen[name] {
			continue
		}
		seen[name] = true
		imports = append(imports, importsOf(string(imported), seen)...)
		imports = append(imports, schema.Import{Name: name, Text: string(imported)})
	}
	return imports
}
