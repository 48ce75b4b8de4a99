package main

import (
	"slices"
	"strings"
)

// options are the values of a command line's options, by their names without dashes, and its operands.
type options struct {
	values   map[string][]string
	operands []string
}

// parse reads -ab, -wVALUE, -w VALUE, --name VALUE and --name=VALUE. Known lists the names, each with "=" if it takes a value.
// It returns false for another option, and for a missing value.
func parse(args []string, known string) (options, bool) {
	o := options{values: map[string][]string{}}
	names := strings.Fields(known)
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if len(arg) < 2 || arg[0] != '-' {
			o.operands = append(o.operands, arg)
			continue
		}
		name := arg[1:2]
		rest := arg[2:]
		attached := len(arg) > 2
		long := name == "-"
		if long {
			name, rest, attached = strings.Cut(rest, "=")
		}
		var value string
		switch takesValue := slices.Contains(names, name+"="); {
		case takesValue && attached:
			value = rest
		case takesValue && len(args) > 0:
			value = args[0]
			args = args[1:]
		case !slices.Contains(names, name), long && attached:
			return o, false
		case attached:
			args = append([]string{"-" + rest}, args...)
		}
		o.values[name] = append(o.values[name], value)
	}
	return o, true
}

func (o options) has(name string) bool { return len(o.values[name]) > 0 }

// get returns an option's last value.
func (o options) get(name string) string {
	if !o.has(name) {
		return ""
	}
	return o.values[name][len(o.values[name])-1]
}

// pass returns options as the flags of the same names for another command.
func (o options) pass(names ...string) (flags []string) {
	for _, name := range names {
		for _, value := range o.values[name] {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}
