package main

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app/cli"
	"chancery.example/chancery.git/services/app/quotaadmin"
)

func quotaFlags(c *cobra.Command) *quotaadmin.Options {
	o, f := new(quotaadmin.Options), c.Flags()
	f.StringSliceVar(&o.Addresses, "admin", []string{"127.0.0.1:9644"}, "admin `HOST:PORT` of each gateway (admin.listeners)")
	adminTLSFlags(c, &o.Keystore, &o.Truststore)
	f.BoolVar(&o.JSON, "json", false, "print JSON")
	f.Func("user", "a user's `NAME`, without \"User:\"", func(s string) error { o.User = &s; return nil })
	f.Func("client-id", "a client `ID`", func(s string) error { o.ClientID = &s; return nil })
	return o
}

func quotasStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status [--admin HOST:PORT,...] [--user NAME] [--client-id ID] [--json]",
		Short: "Show which quotas apply to clients, their rates, and how long they are throttled",
		Args:  cli.NoArgs,
	}
	o := quotaFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return cli.Failed(quotaadmin.Status(c.Context(), c.OutOrStdout(), *o))
	}
	return c
}

func quotasDryRunCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dry-run [--admin HOST:PORT,...] [--user NAME | --default-user] [--client-id ID | --default-client-id] [--json] KEY=VALUE",
		Short: "Show who would have been throttled by a quota in the last hour",
		Args:  cobra.ExactArgs(1),
	}
	o := quotaFlags(c)
	defaultUser := c.Flags().Bool("default-user", false, "the default for each user")
	defaultClient := c.Flags().Bool("default-client-id", false, "the default for each client id")
	c.MarkFlagsMutuallyExclusive("user", "default-user")
	c.MarkFlagsMutuallyExclusive("client-id", "default-client-id")
	c.MarkFlagsOneRequired("user", "default-user", "client-id", "default-client-id")
	c.RunE = func(c *cobra.Command, args []string) error {
		p, err := quotaadmin.Propose(*o, *defaultUser, *defaultClient, args[0])
		if err != nil {
			return err
		}
		return cli.Failed(quotaadmin.DryRun(c.Context(), c.OutOrStdout(), *o, p))
	}
	return c
}
