package connect

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
)

// Context is a named way to reach a cluster.
type Context struct {
	BootstrapServers string `yaml:"bootstrap_servers,omitempty"`
	// CommandConfig is the path of a properties file, which Properties override.
	CommandConfig string     `yaml:"command_config,omitempty"`
	Properties    Properties `yaml:"properties,omitempty"`
	// Protected makes destructive commands ask for the context's name.
	Protected bool        `yaml:"protected,omitempty"`
	Admin     AdminAccess `yaml:"admin,omitempty"`
}

// Contexts is the user's config file.
type Contexts struct {
	Current  string             `yaml:"current,omitempty"`
	Contexts map[string]Context `yaml:"contexts"`
	path     string
}

// LoadContexts reads the config file, which need not exist.
func LoadContexts(getenv func(string) string) (*Contexts, error) {
	c := &Contexts{path: getenv("CHANCERY_CONFIG")}
	if base, home := getenv("XDG_CONFIG_HOME"), getenv("HOME"); c.path == "" && base+home != "" {
		c.path = filepath.Join(cmp.Or(base, filepath.Join(home, ".config")), "chancery", "config.yaml")
	}
	data, err := config.ReadFileUpTo(c.path, 1<<20) // Parsed YAML can take 200 times its size.
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	d := yaml.NewDecoder(bytes.NewReader(data))
	d.KnownFields(true) // a misspelled "protected" must not go unnoticed
	if err := d.Decode(c); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", c.path, err)
	}
	if c.Contexts == nil {
		c.Contexts = map[string]Context{}
	}
	return c, nil
}

// Names returns the sorted names.
func (c *Contexts) Names() []string { return slices.Sorted(maps.Keys(c.Contexts)) }

// CurrentName returns the current context, which the environment may override for one shell.
func (c *Contexts) CurrentName(getenv func(string) string) string {
	return cmp.Or(getenv("CHANCERY_CONTEXT"), c.Current)
}

// Find returns a context that must exist.
func (c *Contexts) Find(name string) (Context, error) {
	found, ok := c.Contexts[name]
	if !ok {
		return found, fmt.Errorf("there is no context %q in %s, which has %s", name, c.path, cmp.Or(strings.Join(c.Names(), ", "), "none"))
	}
	return found, nil
}

// Save replaces the file with one that only its owner can read.
func (c *Contexts) Save() error {
	if c.path == "" {
		return errors.New("no place for contexts: set HOME or CHANCERY_CONFIG")
	}
	data, err := yaml.Marshal(c)
	if err != nil {
		return err
	}
	target, _ := filepath.EvalSymlinks(c.path) // dotfiles are often links
	path := cmp.Or(target, c.path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return vfs.WriteSecret(path, data)
}

// Load returns the context's properties.
func (c Context) Load() (Properties, error) { return c.load(true) }

// load reads the properties file, and lays the context's own settings over it. If the file is a .env file, variablesNameServer lets its
// variables name the bootstrap servers too.
func (c Context) load(variablesNameServer bool) (Properties, error) {
	var sets []string
	for key, value := range c.Properties {
		sets = append(sets, key+"="+value)
	}
	if c.BootstrapServers != "" {
		sets = append(sets, bootstrapKey+"="+c.BootstrapServers)
	}
	settings, err := config.Read(c.CommandConfig, sets)
	if err != nil {
		return nil, err
	}
	p := Properties(settings.Map())
	if c.CommandConfig != "" && len(p) == 0 { // a failed export must not select the default cluster
		return nil, fmt.Errorf("%s has no settings", c.CommandConfig)
	}
	if err := translateVariables(p, c.CommandConfig, settings.File, variablesNameServer); err != nil {
		return nil, err
	}
	c.findBesideFile(p)
	return p, checkTypos(p)
}

// Target is the cluster that a command talks to.
type Target struct {
	Properties
	// Context is empty if none applies.
	Context   string
	Protected bool
	// Given are the properties of the command line and its file, without those of a context.
	Given Properties
}

// Resolve lays the flags over the named context. The current context applies only if nothing else names a server.
func Resolve(flags Context, name string, getenv func(string) string) (Target, error) {
	given, err := flags.load(name == "") // An application's .env file must not lead away from a context that is named.
	if err != nil {
		return Target{}, err
	}
	t, err := overlay(maps.Clone(given), name, getenv)
	if err != nil {
		return Target{}, err
	}
	t.Given = given
	// checkServerKey looks among the suspects for a key that was meant to name the server, and would be ignored.
	suspects := given
	if name != "" && bootstrap(given) == "" && bootstrap(t.Properties) != "" {
		suspects = flags.Properties // An application's file may have any address, but -X is typed to override the context.
	}
	if err := checkServerKey(suspects, cmp.Or(bootstrap(t.Properties), DefaultServer)); err != nil {
		return Target{}, err
	}
	return t, nil
}

// overlay chooses the cluster, and lays the given properties over its context, if one applies. The first of these wins: the named
// context, a server among the given properties, CHANCERY_BOOTSTRAP_SERVER, the current context.
func overlay(given Properties, name string, getenv func(string) string) (Target, error) {
	if server := getenv("CHANCERY_BOOTSTRAP_SERVER"); name == "" && bootstrap(given) == "" && server != "" {
		given[bootstrapKey] = server
	}
	if name == "" && bootstrap(given) != "" {
		return Target{Properties: given}, nil
	}
	contexts, err := LoadContexts(getenv)
	if err != nil {
		return Target{}, err
	}
	name = cmp.Or(name, contexts.CurrentName(getenv))
	if name == "" {
		return Target{Properties: given}, nil
	}
	c, err := contexts.Find(name)
	if err != nil {
		return Target{}, err
	}
	p, err := c.Load()
	if err == nil && bootstrap(given) == "" {
		err = checkServerKey(p, DefaultServer)
	}
	if err != nil {
		return Target{}, fmt.Errorf("context %q: %w", name, err)
	}
	server := cmp.Or(bootstrap(given), bootstrap(p))
	maps.Copy(p, given)
	p[bootstrapKey] = server
	return Target{Properties: p, Context: name, Protected: c.Protected}, nil
}
