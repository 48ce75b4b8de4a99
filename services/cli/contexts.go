package cli

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/connect"
)

func contextsUse(*pflag.FlagSet) command {
	return editContexts(command{use: "use NAME", short: "Make a context the current one", examples: []string{"contexts use prod"}},
		"current", func(_ *session, all *connect.Contexts, name string) error {
			_, err := all.Find(name)
			all.Current = name
			return err
		})
}

func contextsDelete(*pflag.FlagSet) command {
	return editContexts(command{use: "delete NAME", short: "Delete a context", examples: []string{"contexts delete prod"}},
		"deleted", func(_ *session, all *connect.Contexts, name string) error {
			_, err := all.Find(name)
			delete(all.Contexts, name)
			if all.Current == name {
				all.Current = ""
			}
			return err
		})
}

func contextsList(*pflag.FlagSet) command {
	type listed struct {
		Name             string   `json:"name"`
		Current          bool     `json:"current"`
		Protected        bool     `json:"protected"`
		BootstrapServers []string `json:"bootstrap_servers"`
		SecurityProtocol string   `json:"security_protocol"`
		CommandConfig    string   `json:"command_config"`
	}
	return command{
		use: "list", short: "List the contexts, without their secrets", examples: []string{"contexts list"}, local: true,
		run: func(_ context.Context, s *session, _ []string) error {
			all, err := connect.LoadContexts(s.Getenv)
			if err != nil {
				return err
			}
			items := mapped(all.Names(), func(name string) listed {
				c := all.Contexts[name]
				l := listed{Name: name, Current: name == all.CurrentName(s.Getenv), Protected: c.Protected, CommandConfig: c.CommandConfig}
				p, err := c.Load()
				if err == nil {
					l.SecurityProtocol = p.Protocol()
					l.BootstrapServers, err = connect.Target{Properties: p}.Servers()
				}
				s.warn(err)
				return l
			})
			return list(s, "contexts; 'chancery contexts set' adds one", items, nil, "CONTEXT CURRENT PROTECTED SERVERS PROTOCOL | COMMAND-CONFIG", func(l listed) row {
				return row{l.Name, l.Current, l.Protected, l.BootstrapServers, l.SecurityProtocol, l.CommandConfig}
			})
		},
	}
}

func contextsSet(f *pflag.FlagSet) command {
	var given connect.Context
	connectionFlags(f, &given)
	unset := f.StringArray("unset", nil, "remove the property `KEY`; repeatable")
	f.BoolVar(&given.Protected, "protected", false, "ask for the context's name before destructive commands")
	use := f.Bool("use", false, "make it the current context")
	return editContexts(command{
		use: "set NAME", short: "Create or change a context",
		long: "Contexts are in ~/.config/chancery/config.yaml, which only you can read. A properties file is referred to, not copied.",
		examples: []string{
			"contexts set local -b localhost:9092 --use", "contexts set prod -b kafka.example.com:9093 --command-config client.properties --protected",
		},
	}, "saved", func(s *session, all *connect.Contexts, name string) error {
		c := all.Contexts[name]
		changed := s.cmd.Flags().Changed
		if changed("bootstrap-server") {
			c.BootstrapServers = given.BootstrapServers
		}
		if changed("command-config") {
			c.CommandConfig = absolute(given.CommandConfig)
		}
		if changed("protected") {
			c.Protected = given.Protected
		}
		merged := connect.Properties{}
		maps.Copy(merged, c.Properties)
		for key, value := range given.Properties {
			merged[key] = value
			if strings.HasSuffix(key, ".location") {
				merged[key] = absolute(value)
			}
		}
		for _, key := range *unset {
			delete(merged, key)
		}
		c.Properties = merged
		all.Contexts[name] = c
		if *use {
			all.Current = name
		}
		p, err := c.Load()
		if err != nil {
			return err
		}
		target := connect.Target{Properties: p}
		_, err = target.Options()
		if err := cmp.Or(target.CheckServer(given), err); err != nil {
			return err
		}
		s.warn(target.Unused(p))
		s.warn(target.IgnoredScheme())
		s.warn(c.RelativePaths(p))
		return nil
	})
}

// absolute makes the path of a file work from any directory, and leaves other text alone.
func absolute(path string) string {
	if _, err := os.Stat(path); err != nil {
		return path
	}
	abs, _ := filepath.Abs(path)
	return cmp.Or(abs, path)
}

func editContexts(spec command, status string, edit func(s *session, all *connect.Contexts, name string) error) command {
	spec.local = true
	spec.complete = contextNames
	spec.run = func(_ context.Context, s *session, args []string) error {
		if args[0] == "" {
			return usagef("the context's name is empty")
		}
		all, err := connect.LoadContexts(s.Getenv)
		if err != nil {
			return err
		}
		if err := edit(s, all, args[0]); err != nil {
			return err
		}
		return s.doneUnless(all.Save(), "CONTEXT", status, args[0])
	}
	return spec
}
