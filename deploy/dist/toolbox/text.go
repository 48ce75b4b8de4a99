package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/interp"
)

// input returns the text of files, or of standard input if there are none.
func input(files []string) (string, error) {
	if len(files) == 0 {
		text, err := io.ReadAll(os.Stdin)
		return string(text), err
	}
	var all []byte
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		all = append(all, text...)
	}
	return string(all), nil
}

func cat(args []string) error {
	o, ok := parse(args, "")
	if !ok {
		return usage("cat [FILE...]")
	}
	text, err := input(o.operands)
	fmt.Print(text)
	return err
}

func cut(args []string) error {
	o, ok := parse(args, "d= f=")
	field, err := strconv.Atoi(o.get("f"))
	if !ok || err != nil || field < 1 || len(o.get("d")) != 1 {
		return usage("cut -d CHARACTER -f NUMBER [FILE...]")
	}
	text, err := input(o.operands)
	for line := range strings.Lines(text) {
		switch fields := strings.Split(strings.TrimSuffix(line, "\n"), o.get("d")); {
		case len(fields) == 1:
			fmt.Println(fields[0])
		case field <= len(fields):
			fmt.Println(fields[field-1])
		default:
			fmt.Println()
		}
	}
	return err
}

func grep(args []string) error {
	o, ok := parse(args, "E F i q v w x")
	if !ok || len(o.operands) < 1 || len(o.operands) > 2 {
		return usage("grep [-EFiqvwx] PATTERN [FILE]")
	}
	pattern := o.operands[0]
	if o.has("F") {
		pattern = regexp.QuoteMeta(pattern)
	} else if !o.has("E") {
		pattern = extended(pattern)
	}
	if o.has("x") {
		pattern = `^(` + pattern + `)$`
	} else if o.has("w") {
		pattern = `(^|\W)(` + pattern + `)(\W|$)`
	}
	if o.has("i") {
		pattern = "(?i)" + pattern
	}
	found, err := selectLines(o.operands[1:], pattern, !o.has("v"))
	switch {
	case err != nil:
		return err
	case found == "":
		return interp.ExitStatus(exitNo)
	case !o.has("q"):
		fmt.Print(found)
	}
	return nil
}

func sed(args []string) error {
	o, ok := parse(args, "i")
	if !ok || !o.has("i") || len(o.operands) != 2 || !regexp.MustCompile(`^/[^/]+/d$`).MatchString(o.operands[0]) {
		return usage("sed -i /PATTERN/d FILE")
	}
	kept, err := selectLines(o.operands[1:], extended(strings.Split(o.operands[0], "/")[1]), false)
	if err != nil {
		return err
	}
	return os.WriteFile(o.operands[1], []byte(kept), 0o644)
}

// selectLines returns the lines of the input that match, or those that do not.
func selectLines(files []string, pattern string, matching bool) (string, error) {
	expression, err := regexp.Compile(pattern)
	if err != nil {
		return "", err
	}
	text, err := input(files)
	var selected strings.Builder
	for line := range strings.Lines(text) {
		if expression.MatchString(strings.TrimSuffix(line, "\n")) == matching {
			selected.WriteString(line)
		}
	}
	return selected.String(), err
}

// extended converts a basic regular expression, in which these operators need a backslash and are literal without one.
func extended(basic string) string {
	swaps := []string{`\\`, `\\`}
	for operator := range strings.SplitSeq("(){}|+?", "") {
		swaps = append(swaps, `\`+operator, operator, operator, `\`+operator)
	}
	return strings.NewReplacer(swaps...).Replace(basic)
}
