package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// versionFile is the one place of the product's version. make dist and make docs take it from there for the packages, the image and
// the chart.
//
//go:embed VERSION
var versionFile string

var version = strings.TrimSpace(versionFile)

// versionText is the product's version, and what it was built with and for.
func versionText() string {
	return fmt.Sprintf("%s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// commitOf names the sources of a build. Go records the commit of a checkout, and otherwise the version of a downloaded module.
func commitOf(build *debug.BuildInfo) string {
	settings := map[string]string{}
	for _, s := range build.Settings {
		settings[s.Key] = s.Value
	}
	commit := cmp.Or(settings["vcs.revision"], build.Main.Version)
	switch {
	case commit == "", commit == "(devel)":
		return "unknown"
	case settings["vcs.modified"] == "true":
		return commit + " with uncommitted changes"
	}
	return commit
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			build, ok := debug.ReadBuildInfo()
			if !ok {
				build = new(debug.BuildInfo)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "chancery %s\ncommit %s\n", versionText(), commitOf(build))
			return session.Failed(err)
		},
	}
}
