package contexts

import (
	"cmp"
	"context"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/operations/adminclient"
)

// A context is a saved way to reach a cluster, under a name: its address, its login, and perhaps the certificate for its admin ports.
// The commands in this file list and edit the contexts in the user's config file. They talk to no cluster.

func contextsUse(*pflag.FlagSet) session.Command {
	return editContexts(session.Command{Use: "use NAME", Short: "Make a context the current one", Examples: []string{"contexts use prod"}},
		"current", func(_ *session.Session, all *connect.Contexts, name string) error {
			_, err := all.Find(name)
			all.Current = name
			return err
		})
}

func contextsDelete(*pflag.FlagSet) session.Command {
	return editContexts(session.Command{Use: "delete NAME", Short: "Delete a context", Examples: []string{"contexts delete prod"}},
		"deleted", func(_ *session.Session, all *connect.Contexts, name string) error {
			_, err := all.Find(name)
			delete(all.Contexts, name)
			if all.Current == name {
				all.Current = ""
			}
			return err
		})
}

func contextsList(*pflag.FlagSet) session.Command {
	type listed struct {
		Name             string   `json:"name"`
		Current          bool     `json:"current"`
		Protected        bool     `json:"protected"`
		BootstrapServers []string `json:"bootstrap_servers"`
		SecurityProtocol string   `json:"security_protocol"`
		CommandConfig    string   `json:"command_config"`
		AdminKeystore    string   `json:"admin_keystore,omitempty"`
	}
	return session.Command{
		Use: "list", Short: "List the contexts, without their secrets", Examples: []string{"contexts list"}, Local: true,
		Run: func(_ context.Context, s *session.Session, _ []string) error {
			all, err := connect.LoadContexts(s.Getenv)
			if err != nil {
				return err
			}
			items := output.Map(all.Names(), func(name string) listed {
				c := all.Contexts[name]
				l := listed{Name: name, Current: name == all.CurrentName(s.Getenv), Protected: c.Protected, CommandConfig: c.CommandConfig}
				l.AdminKeystore = c.Admin.Keystore
				p, err := c.Load()
				if err == nil {
					l.SecurityProtocol = p.Protocol()
					l.BootstrapServers, err = connect.Target{Properties: p}.Servers()
				}
				s.Warn(err)
				return l
			})
			return session.List(s, "contexts; 'chancery contexts set' adds one", items, nil, "CONTEXT CURRENT PROTECTED SERVERS PROTOCOL | COMMAND-CONFIG ADMIN-KEYSTORE", func(l listed) output.Row {
				return output.Row{l.Name, l.Current, l.Protected, l.BootstrapServers, l.SecurityProtocol, l.CommandConfig, l.AdminKeystore}
			})
		},
	}
}

func contextsSet(f *pflag.FlagSet) session.Command {
	var given connect.Context
	session.ConnectionFlags(f, &given)
	f.StringVar(&given.Admin.Dir, "dir", "", "take the address, the login, the admin certificate and the machines from the `FOLDER` of 'chancery init'")
	f.StringVar(&given.Admin.Keystore, "keystore", "", "PEM `FILE` with the admin certificate and its key, with which commands find the admin ports; '' removes it")
	f.StringVar(&given.Admin.Truststore, "truststore", "", "PEM `FILE` with the CA of the admin ports")
	f.StringSliceVar(&given.Admin.Controllers, "controllers", nil, "the controllers' admin ports, `HOST:PORT,...`, for when the cluster is down")
	unset := f.StringArray("unset", nil, "remove the property `KEY`; repeatable")
	f.BoolVar(&given.Protected, "protected", false, "ask for the context's name before destructive commands")
	use := f.Bool("use", false, "make it the current context")
	return editContexts(session.Command{
		Use: "set NAME", Short: "Create or change a context",
		Long: "Contexts are in ~/.config/chancery/config.yaml, which only you can read. Files are referred to, not copied.",
		Examples: []string{
			"contexts set prod --dir cluster --protected --use", "contexts set local -b localhost:9092",
			"contexts set staging -b kafka.example.com:9093 --command-config client.properties --protected",
		},
	}, "saved", func(s *session.Session, all *connect.Contexts, name string) error {
		c := all.Contexts[name]
		changed := s.Cmd.Flags().Changed
		if err := setAdminAccess(&c, given.Admin, changed); err != nil {
			return err
		}
		if changed("bootstrap-server") {
			c.BootstrapServers = given.BootstrapServers
		}
		if changed("command-config") {
			c.CommandConfig = absolute(given.CommandConfig)
		}
		if c.Admin.Keystore != "" && !changed("dir") && !changed("keystore") && (changed("bootstrap-server") || changed("command-config")) {
			s.Say("warning: the context keeps its admin certificate %s; if it is now for another cluster, remove that with --keystore ''", c.Admin.Keystore)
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
		if err := target.CheckServer(given); err != nil {
			return err
		}
		if _, err := target.Options(); err != nil {
			return err
		}
		s.Warn(target.Unused(p))
		s.Warn(target.IgnoredScheme())
		s.Warn(c.RelativePaths(p))
		return nil
	})
}

// setAdminAccess applies the flags about admin ports to a context. It runs before the other flags are applied, so that those override
// what the folder of --dir has.
func setAdminAccess(c *connect.Context, given connect.AdminAccess, changed func(flag string) bool) error {
	switch {
	case given.Dir != "":
		if err := c.UseFolder(given.Dir); err != nil {
			return err
		}
	case changed("dir"):
		return session.Usagef("--dir is empty")
	}
	if changed("keystore") {
		c.Admin.Keystore = absolute(given.Keystore)
	}
	if changed("truststore") {
		c.Admin.Truststore = absolute(given.Truststore)
	}
	if changed("controllers") {
		c.Admin.Controllers = given.Controllers
	}
	for _, address := range c.Admin.Controllers {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return session.Usagef("--controllers %q: expected HOST:PORT of an admin port", address)
		}
	}
	switch hasCertificate := c.Admin.Keystore != ""; {
	case !hasCertificate && changed("keystore"):
		c.Admin = connect.AdminAccess{}
	case hasCertificate != (c.Admin.Truststore != ""), !hasCertificate && len(c.Admin.Controllers) > 0:
		return session.Usagef("the admin ports need both --keystore and --truststore")
	case hasCertificate && (changed("dir") || changed("keystore") || changed("truststore")):
		return adminclient.Client{Keystore: c.Admin.Keystore, Truststore: c.Admin.Truststore}.Check()
	}
	return nil
}

// absolute makes the path of a file work from any directory, and leaves other text alone.
func absolute(path string) string {
	if _, err := os.Stat(path); err != nil {
		return path
	}
	abs, _ := filepath.Abs(path)
	return cmp.Or(abs, path)
}

// editContexts completes a command that loads the contexts, edits the one that its argument names, and saves them. status is the word
// that it then prints.
func editContexts(spec session.Command, status string, edit func(s *session.Session, all *connect.Contexts, name string) error) session.Command {
	spec.Local = true
	spec.Complete = session.ContextNames
	spec.Run = func(_ context.Context, s *session.Session, args []string) error {
		if args[0] == "" {
			return session.Usagef("the context's name is empty")
		}
		all, err := connect.LoadContexts(s.Getenv)
		if err != nil {
			return err
		}
		if err := edit(s, all, args[0]); err != nil {
			return err
		}
		return s.DoneUnless(all.Save(), "CONTEXT", status, args[0])
	}
	return spec
}
