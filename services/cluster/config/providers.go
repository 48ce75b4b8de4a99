package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	providersKey    = string(configdef.ConfigProviders)
	providerPackage = "org.apache.kafka.common.config.provider."
	fileProvider    = providerPackage + "FileConfigProvider"
	dirProvider     = providerPackage + "DirectoryConfigProvider"
	envProvider     = providerPackage + "EnvVarConfigProvider"
)

// usualProviders are the provider names that need no class setting.
var usualProviders = map[string]string{"file": fileProvider, "dir": dirProvider, "env": envProvider}

// variable is ${provider:key} or ${provider:path:key} (KIP-297).
var variable = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// Resolve replaces the variables in the values of keys. Unlike in Kafka, one that cannot be resolved is an error: it would
// otherwise become a password that anyone can guess.
func (s *Settings) Resolve(keys ...string) error {
	var errs []error
	for _, key := range keys {
		text := s.values[key]
		value, hasVariables, err := s.expand(key, text)
		s.values[key] = value
		if hasVariables {
			s.unresolved[key] = text
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Reread returns the value of a key with its variables resolved again. While a file is gone or half written, it is that of the start.
// It is safe for concurrent use once the settings no longer change.
func (s *Settings) Reread(key string) string {
	value, _, err := s.expand(key, s.unresolved[key])
	if err != nil || value == "" {
		return s.values[key]
	}
	return value
}

func (s *Settings) expand(key, text string) (expanded string, hasVariables bool, _ error) {
	declared := configdef.SplitList(s.values[providersKey])
	var errs []error
	expanded = variable.ReplaceAllStringFunc(text, func(v string) string {
		parts := variable.FindStringSubmatch(v)
		value := v
		err := error(nil)
		if name := parts[1]; slices.Contains(declared, name) {
			value, err = s.provide(name, parts[2], parts[3])
			hasVariables = true
		} else if usualProviders[name] != "" {
			err = fmt.Errorf("add %s to %s", name, providersKey)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: cannot resolve %s: %w", s.where[key], key, v, err))
		}
		return value
	})
	return expanded, hasVariables, errors.Join(errs...)
}

// RefersTo reports whether a setting takes its value from an environment variable of this name.
func (s *Settings) RefersTo(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.unresolved)), func(text string) bool { return strings.Contains(text, ":"+name+"}") })
}

func (s *Settings) provide(provider, path, key string) (string, error) {
	prefix := providersKey + "." + provider + "."
	setting := func(name string) string { return strings.TrimSpace(s.values[prefix+name]) }
	switch class := cmp.Or(setting("class"), usualProviders[provider]); {
	case class == envProvider && path == "":
		return fromEnvironment(key, cmp.Or(setting("param.allowlist.pattern"), ".*"))
	case class == fileProvider && path != "":
		return fromProperties(path, key, setting("param.allowed.paths"))
	case class == dirProvider && path != "" && key == filepath.Base(key):
		data, err := readAllowed(filepath.Join(path, key), setting("param.allowed.paths"))
		if err != nil {
			return "", err
		}
		text, err := decode(data)
		return strings.TrimRight(text, "\r\n"), err // The line end that editors add is not part of the secret.
	case class == envProvider, class == fileProvider, class == dirProvider:
		return "", errors.New("expected the form ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}")
	}
	return "", fmt.Errorf("%sclass must be one of %v", prefix, slices.Sorted(maps.Values(usualProviders)))
}

func fromEnvironment(name, pattern string) (string, error) {
	allowed, err := regexp.MatchString("^(?:"+pattern+")$", name)
	value, set := os.LookupEnv(name)
	switch {
	case err != nil:
		return "", fmt.Errorf("allowlist.pattern: %w", err)
	case !allowed:
		return "", fmt.Errorf("the name does not match allowlist.pattern %s", pattern)
	case !set:
		return "", errors.New("the environment variable is not set")
	}
	return value, nil
}

func fromProperties(path, key, allowedPaths string) (string, error) {
	data, err := readAllowed(path, allowedPaths)
	if err != nil {
		return "", err
	}
	properties, err := parse(data)
	for _, p := range slices.Backward(properties) {
		if p.key == key {
			return p.value, nil
		}
	}
	return "", cmp.Or(err, errors.New("the file has no such key"))
}

func readAllowed(path, allowedPaths string) ([]byte, error) {
	contains := func(allowed string) bool {
		relative, err := filepath.Rel(allowed, path)
		return err == nil && filepath.IsLocal(relative)
	}
	if allowedPaths != "" && !slices.ContainsFunc(configdef.SplitList(allowedPaths), contains) {
		return nil, fmt.Errorf("the file is outside allowed.paths %s", allowedPaths)
	}
	return ReadFile(filepath.Clean(path))
}
