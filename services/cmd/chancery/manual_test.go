package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// With --help a command resolves its subcommand and parses its flags, and runs nothing.
func TestCommandsOfTheManualParseNoRace(t *testing.T) {
	mention := regexp.MustCompile("(?m)(?:`|^ {4,})(?:bin/)?chancery ([a-z][^`#|>&\n]*)")
	parentUsage := regexp.MustCompile(`\n  chancery (.*)\[command\]`)
	var pages []string
	for _, pattern := range []string{"*.md", "docs/*/*.md"} {
		found, err := filepath.Glob("../../../" + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("got no pages for %s: %v", pattern, err)
		}
		pages = append(pages, found...)
	}
	checked := 0
	for _, page := range pages {
		if filepath.Base(page) == "commands.md" { // It is generated, and the commands' own tests parse its examples.
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range mention.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", ""), -1) {
			checked++
			args := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(m[1]))
			var out bytes.Buffer
			if code := execute(t.Context(), append(args, "--help"), &out, &out); code != exitOK {
				t.Errorf("%s: chancery %s: exit code %d\n%s", page, m[1], code, &out)
				continue
			}
			// An unknown subcommand gets the help of its parent, which lists the real ones.
			if parent := parentUsage.FindSubmatch(out.Bytes()); parent != nil {
				if rest := args[len(strings.Fields(string(parent[1]))):]; len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
					t.Errorf("%s: chancery %s: there is no subcommand %q", page, m[1], rest[0])
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no page has a command, so nothing was checked")
	}
}

func TestRunbookTakesPagesAlertsFindingsAndErrors(t *testing.T) {
	for name, title := range map[string]string{
		"zones": "Zones", "docs/operations.md#health": "Operations",
		"ChanceryDiskFull": "A disk is full", "under-replicated": "A replica lags",
		"POLICY_VIOLATION": "POLICY_VIOLATION", "invalid_record": "INVALID_RECORD", "TOPIC_ALREADY_EXISTS": "TOPIC_ALREADY_EXISTS",
	} {
		var out bytes.Buffer
		code := execute(t.Context(), []string{"runbook", name}, &out, &out)
		if code != exitOK || !strings.HasPrefix(out.String(), "# "+title+"\n") {
			t.Errorf("%s: got exit code %d and %.100q, want the page %q", name, code, out.String(), title)
		}
	}
}
