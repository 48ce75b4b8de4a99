package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// filled is a form as a browser would send it.
type filled struct {
	action string
	fields url.Values
}

var (
	formMarkup   = regexp.MustCompile(`(?s)<form ([^>]*method="post"[^>]*)>(.*?)</form>`)
	fieldMarkup  = regexp.MustCompile(`(?s)<input ([^>]*)>|<textarea ([^>]*)>\n?(.*?)</textarea>|<select ([^>]*)>(.*?)</select>`)
	optionMarkup = regexp.MustCompile(`<option([^>]*)>([^<]*)`)
)

func attributeOf(tag, name string) (value string, found bool) {
	m := regexp.MustCompile(`(?:^|\s)` + name + `(?:="([^"]*)"|\s|$)`).FindStringSubmatch(tag)
	if m == nil {
		return "", false
	}
	return html.UnescapeString(m[1]), true
}

// form returns the first form of the page's content that is posted, with some fields entered.
func (r *response) form(pairs ...string) filled {
	r.t.Helper()
	_, content, _ := strings.Cut(r.body, "<main")
	m := formMarkup.FindStringSubmatch(content)
	if m == nil {
		r.t.Fatalf("%s: want a form, got %d: %.2000s", r.Request.URL, r.StatusCode, r.text)
	}
	action, _ := attributeOf(m[1], "action")
	target, err := r.Request.URL.Parse(action)
	check(r.t, err)
	f := filled{target.String(), url.Values{}}
	for _, field := range fieldMarkup.FindAllStringSubmatch(m[2], -1) {
		tag := field[1] + field[2] + field[4]
		name, _ := attributeOf(tag, "name")
		value, hasValue := attributeOf(tag, "value")
		_, checked := attributeOf(tag, "checked")
		switch kind, _ := attributeOf(tag, "type"); {
		case name == "", kind == "checkbox" && !checked:
			continue
		case kind == "checkbox" && !hasValue:
			value = "on"
		case field[2] != "":
			value = html.UnescapeString(field[3])
		case field[4] != "":
			value = chosenOption(field[5])
		}
		f.fields.Add(name, value)
	}
	for i := 0; i < len(pairs); i += 2 {
		f.fields.Set(pairs[i], pairs[i+1])
	}
	return f
}

func chosenOption(options string) (chosen string) {
	for i, option := range optionMarkup.FindAllStringSubmatch(options, -1) {
		if _, selected := attributeOf(option[1], "selected"); i > 0 && !selected {
			continue
		}
		chosen = html.UnescapeString(option[2])
		if value, ok := attributeOf(option[1], "value"); ok {
			chosen = value
		}
	}
	return chosen
}

func (v *visitor) send(f filled) *response { return v.do(http.MethodPost, f.action, f.fields.Encode()) }
