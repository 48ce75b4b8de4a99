// Package docs is the manual. The binary contains its pages, so that the runbook that a finding cites is there without a network.
// Its tests hold the pages to the code, and generate the tables of metrics, config keys and findings.
//
// It must never import the product.
package docs

import (
	"cmp"
	"embed"
	"io/fs"
	"path"
	"slices"
	"strings"

	chancery "chancery.example/chancery.git"
)

//go:embed runbooks/*.md start/*.md tasks/*.md production/*.md reference/*.md
var files embed.FS

const runbooks = "runbooks"

// folders hold the pages, in the order in which they are listed.
var folders = []string{runbooks, "start", "tasks", "production", "reference"}

// mergedInto leads from the names of released pages to the pages that have their subjects now.
var mergedInto = map[string]string{
	"from-kafka":    "concepts",
	"failures":      "gateways",
	"reconnections": "gateways",
	"streams":       "streams-and-connect",
	"connect":       "streams-and-connect",
}

// Page is a page of the manual.
type Page struct {
	// Name is the file's name without folder and ending: "stuck-group".
	Name    string `json:"name"`
	Title   string `json:"title"`
	Runbook bool   `json:"runbook"`
	// Markdown is the whole page, with its title.
	Markdown string `json:"-"`
}

// Pages returns the runbooks and then the other pages, sorted by name within each folder.
func Pages() (pages []Page) {
	for _, folder := range folders {
		names, _ := fs.Glob(files, folder+"/*.md") // The pattern is valid.
		for _, name := range names {
			page, _ := Find(name)
			pages = append(pages, page)
		}
	}
	return append(pages, changelog())
}

func changelog() Page {
	return Page{Name: "changelog", Title: "Changelog", Markdown: chancery.Changelog}
}

// Find returns a page by its name, or by a path as findings, logs and other pages cite it: "docs/runbooks/stuck-group.md",
// "../tasks/lag.md#metrics". The folder may be left out, as in "docs/zones.md", which installed alerts cite.
func Find(cited string) (Page, bool) {
	cited, _, _ = strings.Cut(cited, "#")
	folder := path.Base(path.Dir(cited))
	name := strings.TrimSuffix(path.Base(cited), ".md")
	if !slices.Contains([]string{".", "..", "docs"}, folder) && !slices.Contains(folders, folder) {
		return Page{}, false
	}
	if page := changelog(); strings.EqualFold(name, page.Name) {
		return page, true
	}
	name = cmp.Or(mergedInto[name], name)
	for _, dir := range folders {
		if data, err := files.ReadFile(path.Join(dir, name+".md")); err == nil {
			_, heading, _ := strings.Cut(string(data), "# ")
			title, _, _ := strings.Cut(heading, "\n")
			return Page{Name: name, Title: title, Runbook: dir == runbooks, Markdown: string(data)}, true
		}
	}
	return Page{}, false
}
