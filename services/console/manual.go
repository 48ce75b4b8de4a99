package console

import (
	"bytes"
	"html/template"
	"net/http"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"

	"chancery.example/chancery.git/docs"
)

func manual(r *request) (*page, error) {
	pages := matching(r, docs.Pages(), func(p docs.Page) string { return p.Name + " " + p.Markdown })
	return &page{Template: "manual", Title: "Manual", Data: fields{"Pages": pages}}, nil
}

func manualPage(r *request) (*page, error) {
	found, ok := docs.Find(r.PathValue("page"))
	if !ok {
		return nil, refuse(http.StatusNotFound, "The manual has no page %.100q.", r.PathValue("page"))
	}
	body, err := renderMarkdown(found.Markdown)
	return &page{Template: "manual-page", Title: found.Title, Data: fields{"Body": body}}, err
}

// manualPath returns the address of a page as docs.Find takes it; empty if the binary lacks it.
func manualPath(cited string) string {
	found, ok := docs.Find(cited)
	if !ok {
		return ""
	}
	if _, heading, ok := strings.Cut(cited, "#"); ok {
		return "/runbooks/" + found.Name + "#" + heading
	}
	return "/runbooks/" + found.Name
}

func manualTitle(cited string) string {
	found, _ := docs.Find(cited)
	return found.Title
}

var (
	// fileLink leaves out links to other sites and within the page.
	fileLink = regexp.MustCompile(`(?s)<a href="([^":#][^":]*)">(.*?)</a>`)
	imageTag = regexp.MustCompile(`<img [^>]*>`)
)

// renderMarkdown leaves out pictures, and the links to files that the binary does not contain.
func renderMarkdown(markdown string) (template.HTML, error) {
	var out bytes.Buffer
	err := goldmark.New(
		// The content security policy forbids the style attributes with which cells are aligned by default.
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	).Convert([]byte(markdown), &out)
	html := fileLink.ReplaceAllStringFunc(imageTag.ReplaceAllString(out.String(), ""), func(link string) string {
		parts := fileLink.FindStringSubmatch(link)
		if target := manualPath(parts[1]); target != "" {
			return `<a href="` + target + `">` + parts[2] + "</a>"
		}
		return parts[2]
	})
	html = strings.NewReplacer("<table>", `<div class="scroll" tabindex="0"><table>`, "</table>", "</table></div>").Replace(html)
	return template.HTML(html), err //nolint:gosec // The text is the binary's own, and goldmark leaves out raw HTML.
}
