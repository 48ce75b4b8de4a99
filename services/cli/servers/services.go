// Package servers has the commands that run, back up and repair the cluster's own processes.
//
// It must never put services together itself; that is services/app.
package servers

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app"
	"chancery.example/chancery.git/services/base/heaptuning"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// service is a subcommand that runs one service.
type service struct {
	target app.Target
	short  string
}

var services = []service{
	{app.Gateway, "Run a gateway, which speaks Kafka's protocol with clients"},
	{app.Storaged, "Run a storage node, which keeps replicas of partitions"},
	{app.Controllerd, "Run a controller, which keeps the cluster's metadata"},
	{app.Coordinatord, "Run a coordinator, which manages groups and transactions"},
	{app.Tiering, "Run a tiering instance, which copies segments to the object store and reads them back"},
	{app.Mirroring, "Run a mirroring instance, which copies topics from other clusters"},
}

// Commands returns the commands that run a cluster or one of its services.
func Commands(env session.Env) []*cobra.Command {
	commands := []*cobra.Command{allCommand(env.Version), playgroundCommand(), healthCommand()}
	for _, s := range services {
		commands = append(commands, serviceCommand(s, env))
	}
	return commands
}

// CheckFile is session.Env.CheckFile.
func CheckFile(service, path string, container bool) ([]configcheck.Verdict, error) {
	return app.CheckFile(service, path, container)
}

// settingFlags are the flags that every service takes.
type settingFlags struct {
	file string
	sets []string
}

func (f *settingFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.file, "config", "", "properties `FILE` with Kafka's names of settings")
	c.Flags().StringArrayVar(&f.sets, "set", nil, "a setting as `key=value`, over the file; repeatable")
}

func serviceCommand(s service, env session.Env) *cobra.Command {
	var flags settingFlags
	var container bool
	c := &cobra.Command{
		Use:   string(s.target) + " --config FILE.properties [--set key=value ...]",
		Short: s.short,
		Args:  session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if flags.file == "" && len(flags.sets) == 0 {
				return errors.New("expected --config FILE.properties, or settings with --set")
			}
			settings, err := config.Load(flags.file, flags.sets)
			if err != nil {
				return session.Failed(err)
			}
			app.IgnoreVariables(settings, os.Environ())
			return session.Failed(run(c, app.Options{Target: s.target, Settings: settings, Container: container, Version: env.Version}, ""))
		},
	}
	flags.add(c)
	c.AddCommand(recoveryCommands(s.target, env)...)
	if s.target == app.Gateway {
		c.Flags().BoolVar(&container, "container", false, "let the console and the schema registry of a listener without TLS listen on all interfaces")
		c.Args = func(c *cobra.Command, args []string) error { return suggestGateways(args, session.NoArgs(c, args)) }
		c.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return suggestGateways(c.Flags().Args(), err) })
	}
	if s.target == app.Tiering {
		c.AddCommand(tieringStatusCommand(env), tieringCheckCommand(env), tieringTakeOverCommand(env), tieringUnblockCommand(env), tieringConvertCommand(env))
	}
	return c
}

// suggestGateways replaces the error of 'gateway list'. All other nouns answer to their singular, but this one is the service.
func suggestGateways(args []string, err error) error {
	if len(args) > 0 && (args[0] == "list" || args[0] == "ls") {
		return errors.New("'chancery gateway' runs a gateway; did you mean 'chancery gateways list'?")
	}
	return err
}

func allCommand(version string) *cobra.Command {
	var flags settingFlags
	all := app.DefaultAllFlags()
	var container bool
	c := &cobra.Command{
		Use:   "all [--data DIR] [--kafka-listen HOST:PORT] [--config FILE.properties] [--set key=value ...]",
		Short: "Run everything in this process",
		Args:  session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			settings, err := config.Load(flags.file, flags.sets)
			if err != nil {
				return session.Failed(err)
			}
			all.DirGiven = c.Flags().Changed("data")
			all.KafkaListenGiven = c.Flags().Changed("kafka-listen")
			if container {
				all.ContainerRoot = "/"
			}
			users, err := app.CompleteFromEnvironment(settings, all, os.Environ())
			if err != nil {
				return session.Failed(err)
			}
			if settings.Where("log.dirs") != "--data" {
				all.Dir, _ = settings.Get("log.dirs")
			}
			return session.Failed(run(c, app.Options{Target: app.All, Settings: settings, Users: users, Container: container, Version: version}, all.Dir))
		},
	}
	c.Flags().StringVar(&all.Dir, "data", all.Dir, "`DIR` for all data")
	c.Flags().StringVar(&all.KafkaListen, "kafka-listen", all.KafkaListen, "`HOST:PORT` for Kafka clients")
	c.Flags().BoolVar(&container, "container", false, "listen on all interfaces by default, and use the volumes and files of Kafka's images")
	flags.add(c)
	return c
}

// run runs a target until the command's context ends, and prints one line when it is ready. A joined gateway prints another.
func run(c *cobra.Command, options app.Options, dir string) error {
	joined, err := app.JoinedSettings(options.Target, options.Settings)
	if err != nil {
		return err
	}
	if err := addLogger(c, &options); err != nil {
		return err
	}
	if options.Target == app.Controllerd {
		if err := bypassProxyForQuorum(); err != nil {
			return err
		}
	}
	options.PrivateTmp = os.Getenv(app.PrivateTmpVariable) != ""
	limitBytes := heaptuning.FollowMemoryLimit(c.Context(), options.Logger)
	heaptuning.KeepHeapFloor(limitBytes)
	ready := func(p *app.Process) { announce(c, options, p, dir) }
	if joined == nil {
		app.FitMemory(options.Target, options.Settings, limitBytes)
		return app.Run(c.Context(), options, ready)
	}
	gateway := app.Options{Target: app.Gateway, Settings: joined, Version: options.Version}
	if err := addLogger(c, &gateway); err != nil {
		return err
	}
	for _, half := range []*app.Options{&options, &gateway} {
		half.Logger = half.Logger.With("role", string(half.Target))
		app.FitMemory(half.Target, half.Settings, limitBytes/app.JoinedShares)
	}
	notifySystemd("STATUS="+readiness.Joined, options.Logger)
	return app.RunJoined(c.Context(), options, gateway, ready)
}

func addLogger(c *cobra.Command, o *app.Options) (err error) {
	node := o.Settings.Node()
	o.Logger, o.LogLevel, err = telemetry.NewLogger(c.ErrOrStderr(), configdef.LogLevel.Of(node), configdef.LogFormat.Of(node))
	return err
}

func notifySystemd(state string, logger *slog.Logger) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		logger.Warn("cannot tell systemd the state of the process", "state", state, "error", err)
	}
}

// announce tells people, scripts and systemd that a process is ready. For systemd, a joined process is ready with the first of its halves,
// because from then on clients may need it.
func announce(c *cobra.Command, o app.Options, p *app.Process, dir string) {
	if p.Target() == o.Target {
		if err := serveHealth(c.Context(), os.Getenv(healthVariable), p.Ready); err != nil {
			o.Logger.Warn("'chancery health' will fail; set "+healthVariable+" to a path that this user can create", "error", err)
		}
	}
	// A closed standard output is no reason to end.
	_, _ = fmt.Fprintln(c.OutOrStdout(), readyLine(p, dir))
	// Scripts rely on standard output being that one line.
	show := func(what string, urls []string) {
		for _, url := range urls {
			if configdef.LogFormat.Of(o.Settings.Node()) == "json" {
				o.Logger.Info("the "+what+" is ready", "url", url)
			} else {
				_, _ = fmt.Fprintln(c.ErrOrStderr(), "The", what, "is at", url)
			}
		}
	}
	show("console", p.ConsoleURLs())
	show("schema registry", p.RegistryURLs())
	notifySystemd(daemon.SdNotifyReady, o.Logger)
}

// readyLine says where the process can be reached.
func readyLine(p *app.Process, dir string) string {
	name := "chancery"
	if p.Target() != app.All {
		name += " " + string(p.Target())
	}
	var parts []string
	if kafka := p.KafkaAddresses(); len(kafka) > 0 {
		parts = append(parts, "Kafka on "+strings.Join(kafka, ","))
	}
	if grpc := p.GRPCAddress(); grpc != "" {
		parts = append(parts, "other services on "+grpc)
	}
	if admin := p.AdminAddress(); admin != "" {
		parts = append(parts, "admin on http://"+admin)
	}
	if dir != "" {
		parts = append(parts, "data in "+dir)
	}
	return name + " is ready: " + strings.Join(parts, ", ")
}
