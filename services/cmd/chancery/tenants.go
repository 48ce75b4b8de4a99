package main

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app/cli"
	"chancery.example/chancery.git/services/app/tenantadmin"
)

func tenantsCommand() *cobra.Command {
	var g tenantadmin.Gateway
	var withTopics bool
	create := tenantConfigCommand("create NAME [KEY=VALUE ...]", "Create a tenant", 1, g.Create)
	alter := tenantConfigCommand("alter NAME KEY=VALUE ...", "Change a tenant; an empty value removes a key", 2, g.Alter)
	list := &cobra.Command{
		Use: "list", Short: "List the tenants", Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return cli.Failed(g.List(c.Context(), c.OutOrStdout())) },
	}
	describe := &cobra.Command{
		Use: "describe NAME", Short: "Show a tenant's size, settings and limits", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return cli.Failed(g.Describe(c.Context(), c.OutOrStdout(), args[0]))
		},
	}
	remove := &cobra.Command{
		Use: "delete NAME [--delete-topics]", Short: "Delete a tenant with its users, tokens, ACLs and quotas", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return cli.Failed(g.Delete(c.Context(), c.OutOrStdout(), args[0], withTopics))
		},
	}
	remove.Flags().BoolVar(&withTopics, "delete-topics", false, "also delete its topics and all their records")

	bill := tenantBillCommand(&g)
	root := &cobra.Command{Use: "tenants", Short: "Manage tenants", Args: cli.NoArgs}
	root.RunE = func(c *cobra.Command, _ []string) error { return cli.Failed(c.Help()) }
	for _, c := range []*cobra.Command{create, alter, list, describe, remove, tenantUsageCommand(&g), bill} {
		c.Flags().StringVar(&g.Address, "admin", "127.0.0.1:9644", "admin `HOST:PORT` of any gateway (admin.listeners)")
		adminTLSFlags(c, &g.Keystore, &g.Truststore)
		if c != remove {
			c.Flags().BoolVar(&g.JSON, "json", false, "print JSON")
		}
		root.AddCommand(c)
	}
	bill.MarkFlagsMutuallyExclusive("csv", "json")
	return root
}

func tenantConfigCommand(use, short string, minArgs int, run func(context.Context, io.Writer, string, url.Values) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Long: short + ".\n\nKeys:\n  " + strings.Join(tenantadmin.Keys(), "\n  "), Args: cobra.MinimumNArgs(minArgs),
		RunE: func(c *cobra.Command, args []string) error {
			configs := url.Values{}
			for _, arg := range args[1:] {
				key, value, ok := strings.Cut(arg, "=")
				if !ok {
					return fmt.Errorf("%q is not KEY=VALUE, such as max.topics=100", arg)
				}
				configs.Add(key, value)
			}
			return cli.Failed(run(c.Context(), c.OutOrStdout(), args[0], configs))
		},
	}
}
