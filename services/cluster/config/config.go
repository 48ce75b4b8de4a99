// Package config reads the settings of a process: a .properties file and --set key=value on the command line.
//
// It owns the file's syntax, config providers, and the messages for invalid keys and values. The keys are defined in
// services/kafka/configdef; this package must never know what a key is for, nor replace an invalid value with its default.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// commandLine is where settings of the command line come from, for messages.
const commandLine = "--set"

// Settings are the settings of a process, and where each comes from.
type Settings struct {
	// File is what Read found in its file, which may be a pipe that cannot be read again.
	File []byte
	// Sums has the checksums of a file from 'chancery init', and of the files beside it that it names, by their paths.
	Sums map[string]string

	values map[string]string
	// where is "file:line" or "--set".
	where map[string]string
	// unresolved are the original texts of values with variables, which are logged in place of what may be a secret.
	unresolved map[string]string
	// Ignored says why the setting at a place is not obeyed, for a warning at the start.
	Ignored map[string]string
}

// Load reads a properties file, unless path is empty, applies the key=value pairs of the command line, and resolves the
// variables of config providers. As in Java, the last value of a key wins. The error names each unknown key and invalid value,
// with its location and what would be valid.
func Load(path string, sets []string) (*Settings, error) {
	s, err := Read(path, sets)
	if err == nil {
		err = s.applyUnits()
	}
	if err == nil {
		err = s.Check()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Read is Load without the check of keys and values, for settings that need not be a valid node's. If only a variable
// cannot be resolved, it returns the settings with the error.
func Read(path string, sets []string) (*Settings, error) {
	s := &Settings{values: map[string]string{}, where: map[string]string{}, unresolved: map[string]string{}, Ignored: map[string]string{}}
	if path != "" {
		data, err := ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("there is no properties file %s", path)
		}
		if err != nil {
			return nil, fmt.Errorf("read properties file: %w", err)
		}
		if err := s.addFile(path, data); err != nil {
			return nil, err
		}
		s.File = data
		if IsFromInit(data) {
			s.Sums = sumsOf(path, data)
		}
	}
	for _, set := range sets {
		key, value, ok := strings.Cut(set, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" {
			return nil, fmt.Errorf("%s %s: expected key=value", commandLine, set)
		}
		s.Set(key, value, commandLine)
	}
	return s, s.Resolve(slices.Sorted(maps.Keys(s.values))...)
}

// Lines returns the keys of a properties file with their values as they are written.
func Lines(data []byte) (map[string]string, error) {
	properties, err := parse(data)
	values := map[string]string{}
	for _, p := range properties {
		values[p.key] = p.value
	}
	return values, err
}

// applyUnits turns sizes and times such as 7d into numbers.
func (s *Settings) applyUnits() error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		if plain, err := units.Plain(key, s.values[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.where[key], err))
		} else {
			s.values[key] = plain
		}
	}
	return errors.Join(errs...)
}

func (s *Settings) addFile(name string, data []byte) error {
	properties, err := parse(data)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, p := range properties {
		if earlier, ok := s.values[p.key]; ok && earlier != p.value {
			s.Ignored[s.where[p.key]] = fmt.Sprintf("line %d sets %s again, and the last value wins", p.line, p.key)
		}
		s.Set(p.key, p.value, fmt.Sprintf("%s:%d", name, p.line))
	}
	return nil
}

// Set sets or replaces a key. Where is shown if the value turns out to be invalid.
func (s *Settings) Set(key, value, where string) {
	s.values[key] = value
	s.where[key] = where
	delete(s.unresolved, key)
}

// SetDefault sets a key that is not set yet.
func (s *Settings) SetDefault(key, value, where string) {
	if _, ok := s.values[key]; !ok {
		s.Set(key, value, where)
	}
}

// Rename moves a value, if there is one, to those of the other keys that are not set.
func (s *Settings) Rename(from string, to ...string) {
	for _, key := range to {
		if value, ok := s.values[from]; ok {
			s.SetDefault(key, value, s.where[from])
		}
	}
	delete(s.values, from)
}

// Get returns the text of a key; false when it is not set.
func (s *Settings) Get(key string) (string, bool) {
	v, ok := s.values[key]
	return v, ok
}

// Where says where a key was set, as "file:line" or "--set"; empty when it was not.
func (s *Settings) Where(key string) string { return s.where[key] }

// Map returns a copy of all settings.
func (s *Settings) Map() map[string]string { return maps.Clone(s.values) }

// Node returns the settings as the configuration of a process.
func (s *Settings) Node() *configdef.Node { return configdef.NewNode(s.values) }

// Check validates the settings: unknown keys, bad values, and values that are inconsistent. Load has
// called it; it is for settings that were changed afterwards.
func (s *Settings) Check() error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		if err := s.CheckKey(key, s.values[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.where[key], err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if err := s.Node().CheckTogether(); err != nil {
		return fmt.Errorf("settings that do not fit together: %s", errcode.Text(err))
	}
	return nil
}

// CheckKey validates one setting.
func (s *Settings) CheckKey(key, value string) error {
	d := configdef.Lookup(configdef.BrokerResource, key)
	if d == nil {
		if configdef.KnownBrokerName(key) {
			return nil
		}
		if strings.HasPrefix(key, "zookeeper.") {
			return fmt.Errorf("unknown key %s: Chancery needs no ZooKeeper, so remove it; brokers do not find each other by it", key)
		}
		if near := configdef.Nearest(configdef.BrokerResource, key); near != "" {
			return fmt.Errorf("unknown key %s, did you mean %s?", key, near)
		}
		if configdef.Lookup(configdef.TopicResource, key) != nil {
			return fmt.Errorf("unknown key %s: it is a topic's config; remove it, and use 'chancery configs set topic'", key)
		}
		if MayBeSecret(key) {
			return errors.New("unknown key, which is not shown because it may be part of a secret: " +
				"if it continues a value, end the line before it with a backslash")
		}
		return fmt.Errorf("unknown key %s: remove it; docs/reference/configuration.md lists all keys", key)
	}
	if _, err := d.Parse(value); err != nil {
		return fmt.Errorf("%s; %s", errcode.Text(err), hint(d))
	}
	return nil
}

var base64Text = regexp.MustCompile(`^[A-Za-z0-9+/]+$`)

// MayBeSecret reports whether a key looks like a line of a private key that was pasted without backslashes.
func MayBeSecret(key string) bool {
	key = strings.TrimSpace(key)
	return base64Text.MatchString(key) && key != strings.ToLower(key)
}

// hint describes a valid value.
func hint(d *configdef.Def) string {
	var kind string
	switch d.Type {
	case configdef.Boolean:
		kind = "true or false"
	case configdef.Int, configdef.Short, configdef.Long:
		kind = "a whole number"
	case configdef.Double:
		kind = "a number"
	case configdef.List:
		kind = "a comma-separated list"
	case configdef.String, configdef.Class, configdef.Password, configdef.Unknown:
		kind = "a string"
	}
	text := "expected " + kind
	if d.DefaultKind == configdef.HasDefault && d.Default != "" && !d.Sensitive() {
		text += ", such as the default " + d.Default
	}
	return text
}

// Setting is one setting that differs from the default, for a log line at the start.
type Setting struct {
	Key, Value, Default, Where string
}

// Changed are the settings that differ from their defaults, in the order of their keys. Secrets are hidden.
func (s *Settings) Changed() []Setting {
	var changed []Setting
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		set := Setting{Key: key, Value: cmp.Or(s.unresolved[key], s.values[key]), Where: s.where[key]}
		d := configdef.Lookup(configdef.BrokerResource, key)
		switch {
		case d == nil || d.Sensitive():
			set.Value = "[hidden]"
		case set.Value == d.Default && d.DefaultKind == configdef.HasDefault:
			continue
		default:
			set.Default = d.Default
		}
		changed = append(changed, set)
	}
	return changed
}
