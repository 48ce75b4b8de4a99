package main

import (
	"cmp"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app/cli"
	"chancery.example/chancery.git/services/app/tenantadmin"
)

func tenantUsageCommand(g *tenantadmin.Gateway) *cobra.Command {
	return &cobra.Command{
		Use: "usage [NAME]", Short: "Show connections, groups and stored bytes with their limits", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return cli.Failed(g.Usage(c.Context(), c.OutOrStdout(), cmp.Or(args...)))
		},
	}
}

func tenantBillCommand(g *tenantadmin.Gateway) *cobra.Command {
	var filter tenantadmin.BillFilter
	var asCSV bool
	c := &cobra.Command{
		Use: "bill [NAME] [--from DAY] [--to DAY] [--csv | --json]", Short: "Show traffic and stored bytes by day", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := filter.Check(); err != nil {
				return err
			}
			filter.Tenant = cmp.Or(args...)
			return cli.Failed(g.Bill(c.Context(), c.OutOrStdout(), filter, asCSV))
		},
	}
	c.Flags().StringVar(&filter.From, "from", "", "first `DAY`, as YYYY-MM-DD in UTC")
	c.Flags().StringVar(&filter.To, "to", "", "last `DAY`")
	c.Flags().BoolVar(&asCSV, "csv", false, "print CSV")
	return c
}
