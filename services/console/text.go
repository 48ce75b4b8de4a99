package console

import (
	"fmt"
	"html/template"
	"strings"
	"unicode/utf8"

	"chancery.example/chancery.git/services/admin/browse"
)

// Records and names come from users, and may have characters that hide or reorder text, so that one name looks like another. This file
// makes such characters visible as escapes. It also shortens long texts, and colors JSON.

// invisible reports whether a character could hide or reorder text.
func invisible(c rune) bool {
	return (c < ' ' || c > '~') && c != '\n' && c != '\t' && escapeOf(c) != string(c)
}

func escapeOf(c rune) string { return browse.Escape(string(c)) }

// rewrite passes each invisible character through hidden, and the text between them through shown.
func rewrite(text string, shown func(string) string, hidden func(rune) string) string {
	var out strings.Builder
	from := 0
	for i, c := range text {
		if invisible(c) {
			out.WriteString(shown(text[from:i]) + hidden(c))
			from = i + utf8.RuneLen(c)
		}
	}
	out.WriteString(shown(text[from:]))
	return out.String()
}

// reveal replaces invisible characters with escapes.
func reveal(text string) string {
	return rewrite(text, func(s string) string { return s }, func(c rune) string { return exceptC1(c, escapeOf(c)) })
}

// exceptC1 leaves the C1 controls as they are. They reorder nothing, and HTML has no other way to keep them in a form field.
func exceptC1(c rune, replacement string) string {
	if c >= 0x80 && c <= 0x9f {
		return string(c)
	}
	return replacement
}

// marked is reveal with the escapes highlighted, which tells them from a backslash in the text.
func marked(text string) template.HTML {
	return template.HTML(rewrite(text, template.HTMLEscapeString, func(c rune) string { return "<mark>" + escapeOf(c) + "</mark>" })) //nolint:gosec // rewrite escapes it.
}

// markedName also shows spaces at either end, which would make a name look like another, or like none.
func markedName(name string) template.HTML {
	const space = `<mark>␣</mark>`
	rest := strings.TrimLeft(name, " ")
	core := strings.TrimRight(rest, " ")
	inner := strings.NewReplacer("\n", `<mark>\n</mark>`, "\t", `<mark>\t</mark>`).Replace(string(marked(core)))
	return template.HTML(strings.Repeat(space, len(name)-len(rest)) + inner + strings.Repeat(space, len(rest)-len(core))) //nolint:gosec // The text is escaped above.
}

// shorten cuts the middle out of a long name, because similar names differ at their ends.
func shorten(name string) string {
	const keptBytes = 36
	if len(name) <= 2*keptBytes+len("…") {
		return name
	}
	return clip(name, keptBytes) + strings.ToValidUTF8(name[len(name)-keptBytes:], "")
}

// verbatim protects the value of a form field from reveal, so that it is submitted unchanged.
func verbatim(text string) template.HTML {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	return template.HTML(rewrite(text, template.HTMLEscapeString, func(c rune) string { return exceptC1(c, fmt.Sprintf("&#%d;", c)) })) //nolint:gosec // rewrite escapes it.
}

// clip cuts a text at a character boundary.
func clip(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…"
}

// maxIndent keeps deep nesting from multiplying the size of a page.
const maxIndent = 12

// highlight colors JSON, on one line or indented. Unlike json.Indent, it accepts text that has been clipped.
func highlight(text string, indent bool) template.HTML {
	var out strings.Builder
	depth := 0
	lineBreak := func(otherwise string) string {
		if !indent {
			return otherwise
		}
		return "\n" + strings.Repeat("  ", min(max(depth, 0), maxIndent))
	}
	for text = trimSpace(text); text != ""; {
		token := text[:tokenLength(text)]
		text = trimSpace(text[len(token):])
		switch token {
		case "{}", "[]":
			out.WriteString(token)
		case "{", "[":
			depth++
			out.WriteString(token + lineBreak(""))
		case "}", "]":
			depth--
			out.WriteString(lineBreak("") + token)
		case ",":
			out.WriteString(token + lineBreak(" "))
		case ":":
			out.WriteString(": ")
		default:
			class := "literal"
			if strings.HasPrefix(text, ":") {
				class = "name"
			} else if token[0] == '"' {
				class = "string"
			}
			fmt.Fprintf(&out, `<span class="json-%s">%s</span>`, class, marked(token))
		}
	}
	return template.HTML(out.String()) //nolint:gosec // The text is escaped above.
}

func trimSpace(text string) string { return strings.TrimLeft(text, " \t\r\n") }

func tokenLength(text string) int {
	if strings.HasPrefix(text, "{}") || strings.HasPrefix(text, "[]") {
		return 2
	}
	if text[0] != '"' {
		if end := strings.IndexAny(text, "{}[],: \t\r\n"); end >= 0 {
			return max(end, 1)
		}
		return len(text)
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}
