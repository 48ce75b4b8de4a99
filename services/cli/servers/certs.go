package servers

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/session"
)

// CertsCommand returns the command that creates a cluster's certificates.
func CertsCommand() *cobra.Command {
	var dir string
	var o certs.Options
	c := &cobra.Command{
		Use:   "certs [--dir DIR] [--host NAME ...] [--client NAME ...] [--valid-for DURATION]",
		Short: "Create a CA and a cluster's certificates",
		Long: `Create a CA and a cluster's certificates. Running it again keeps the CA and renews the rest.
The host names stay too, unless --host gives a new list.

  ca.pem                  the trust store, for services and clients
  ca-key.pem              the CA's key; no service needs it
  SERVICE.pem             a service's cluster.ssl.keystore.location, such as storaged.pem
  admin.pem, monitor.pem  for callers of the admin port
  listener.pem            ssl.keystore.location of Kafka listeners
  client-NAME.pem         for a Kafka client with the principal User:CN=NAME`,
		Args: session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.Validity <= 0 {
				return fmt.Errorf("--valid-for %s: expected a positive duration, such as 720h", o.Validity)
			}
			if err := o.Validate(); err != nil {
				return err
			}
			if err := certs.Dir(dir).Issue(o); err != nil {
				return session.Failed(err)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "wrote certificates to %s, valid until %s\n", dir, time.Now().Add(o.Validity).Format(time.DateOnly))
			return session.Failed(err)
		},
	}
	c.Flags().StringVar(&dir, "dir", "certs", "output `DIR`")
	c.Flags().StringSliceVar(&o.Hosts, "host", nil, "DNS `NAME` or IP address that clients dial, beside localhost; repeatable")
	c.Flags().StringSliceVar(&o.Clients, "client", nil, "`NAME` of a Kafka client that gets a certificate; repeatable")
	flags.Duration(c.Flags(), &o.Validity, "valid-for", certs.DefaultValidity, "lifetime of the certificates")
	return c
}
