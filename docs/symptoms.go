package docs

import (
	"regexp"
	"slices"
	"strings"
)

// symptomPages have a table row for each alert and each finding, which ends in links to its runbooks, the most likely first.
var symptomPages = []string{"alerts", "findings"}

var symptomRow = regexp.MustCompile(`(?m)^\| ([^|]+) \|(?:.*\|)? \[[^]]+\]\(([^)]+)\)[^|]*\|$`)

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

// ErrorsPage is the name of the page that has a section for each error that clients commonly get.
const ErrorsPage = "errors"

// CausesOf returns the section about one of Kafka's errors, such as "POLICY_VIOLATION", as a page of its own.
func CausesOf(errorName string) (Page, bool) {
	page, _ := Find(ErrorsPage)
	for section := range strings.SplitSeq(page.Markdown, "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		if slices.Contains(strings.Split(heading, ", "), errorName) {
			page.Title = heading
			page.Markdown = "# " + section
			return page, true
		}
	}
	return Page{}, false
}
