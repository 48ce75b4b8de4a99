package console

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// basePath is the path of console.url, such as "/kafka", or empty. Routes, handlers and templates know only paths from the root:
// the base is removed from each request and added to each response, so that no page can forget it.
type basePath string

// plainPath needs no escaping in a URL or in HTML.
var plainPath = regexp.MustCompile(`^(/[A-Za-z0-9._~-]+)+$`)

func parseBase(publicURL string) (basePath, error) {
	if publicURL == "" {
		return "", nil
	}
	u, err := url.Parse(publicURL)
	if err != nil || u.Host == "" || publicURL != "https://"+u.Host+u.Path || u.Path != "" && (!plainPath.MatchString(u.Path) || path.Clean(u.Path) != u.Path) {
		return "", fmt.Errorf("console.url is %q; expected https://host[:port][/path], with only letters, digits and . _ ~ - in the parts of the path", publicURL)
	}
	return basePath(u.Path), nil
}

// strip also serves requests without the base, which come from a proxy that removes it, or from a forwarded port.
func (b basePath) strip(next http.Handler) http.Handler {
	below := http.StripPrefix(string(b), next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case b != "" && r.URL.Path == string(b):
			http.Redirect(w, r, string(b)+"/", http.StatusSeeOther)
		case strings.HasPrefix(r.URL.Path, string(b)+"/"):
			below.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// What users write cannot match these: text has its angle brackets escaped, and attributes their quotes too.
var (
	startTag = regexp.MustCompile(`<[a-z][^<>]*>`)
	rootLink = regexp.MustCompile(`(\s(?:href|src|action|formaction|hx-get|hx-post)=")(/[^/])`)
)

// addTo moves the links of a page below the base.
func (b basePath) addTo(html string) string {
	if b == "" {
		return html
	}
	return startTag.ReplaceAllStringFunc(html, func(tag string) string { return rootLink.ReplaceAllString(tag, "${1}"+string(b)+"${2}") })
}
