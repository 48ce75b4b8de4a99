package docs

import (
	"regexp"
	"slices"
	"strings"
)

// symptomPages have a table row for each alert and each finding, which ends in links to its runbooks, the most likely first.
var symptomPages = []string{"alerts", "diagnose"}

var symptomRow = regexp.MustCompile(`(?m)^\| ([^|]+) \|.*\| \[[^]]+\]\(([^)]+)\)[^|]*\|$`)

// RunbookOf returns the page that says what to do about an alert, such as "ChanceryDiskFull" or "DiskFull", or about a finding of
// diagnose, such as "under-replicated".
func RunbookOf(symptom string) (Page, bool) {
	isSymptom := func(name string) bool {
		name = strings.Trim(name, "`")
		return strings.EqualFold(name, symptom) || strings.EqualFold(name, "Chancery"+symptom)
	}
	for _, name := range symptomPages {
		index, _ := Find(name)
		for _, row := range symptomRow.FindAllStringSubmatch(index.Markdown, -1) {
			if slices.ContainsFunc(strings.Split(row[1], ", "), isSymptom) {
				return Find(row[2])
			}
		}
	}
	return Page{}, false
}
