package tenantadmin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/adminclient"
)

// Gateway is the admin port that commands call, and how they print its answers.
type Gateway struct {
	Address              string
	Keystore, Truststore string
	JSON                 bool
}

// Keys returns the keys that Create and Alter accept.
func Keys() []string { return tenant.Keys() }

func (g *Gateway) client() adminclient.Client {
	return adminclient.Client{Of: "a gateway", Keystore: g.Keystore, Truststore: g.Truststore}
}

func (g *Gateway) ask(ctx context.Context, method, path string, q url.Values) (all []Description, err error) {
	err = g.client().Ask(ctx, method, g.Address, path, q, &all)
	return all, err
}

// List prints all tenants.
func (g *Gateway) List(ctx context.Context, out io.Writer) error {
	all, err := g.ask(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	if g.JSON {
		return json.NewEncoder(out).Encode(all)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tPREFIX\tCLUSTER ID\tTOPICS\tPARTITIONS")
	for _, d := range all {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\n", d.Name, d.Configs[tenant.PrefixKey], d.Configs[tenant.ClusterIDKey], d.Topics, d.Partitions)
	}
	return w.Flush()
}

// Describe prints one tenant.
func (g *Gateway) Describe(ctx context.Context, out io.Writer, name string) error {
	all, err := g.ask(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	return g.print(out, all, name)
}

// Create creates a tenant and prints it.
func (g *Gateway) Create(ctx context.Context, out io.Writer, name string, configs url.Values) error {
	return g.change(ctx, out, name, tenant.Create, configs)
}

// Alter sets configs, or removes those with an empty value, and prints the tenant.
func (g *Gateway) Alter(ctx context.Context, out io.Writer, name string, configs url.Values) error {
	return g.change(ctx, out, name, tenant.Alter, configs)
}

// Delete deletes a tenant.
func (g *Gateway) Delete(ctx context.Context, out io.Writer, name string, withTopics bool) error {
	if withTopics {
		return g.change(ctx, out, name, tenant.DeleteWithTopics, nil)
	}
	return g.change(ctx, out, name, tenant.Delete, nil)
}

func (g *Gateway) change(ctx context.Context, out io.Writer, name string, action tenant.Action, configs url.Values) error {
	if err := tenant.CheckName(name); err != nil {
		return err
	}
	all, err := g.ask(ctx, http.MethodPost, path+"/"+name+"/"+string(action), configs)
	if err != nil {
		return err
	}
	if action == tenant.Create || action == tenant.Alter {
		return g.print(out, all, name)
	}
	_, err = fmt.Fprintf(out, "Deleted tenant %s.\n", name)
	return err
}

func (g *Gateway) print(out io.Writer, all []Description, name string) error {
	i := slices.IndexFunc(all, func(d Description) bool { return d.Name == name })
	if i < 0 {
		return fmt.Errorf("there is no tenant %q", name)
	}
	d := all[i]
	if g.JSON {
		return json.NewEncoder(out).Encode(d)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "name\t%s\ntopics\t%d\npartitions\t%d\n", d.Name, d.Topics, d.Partitions)
	for _, key := range append([]string{tenant.PrefixKey, tenant.ClusterIDKey}, Keys()...) {
		value := d.Configs[key]
		if strings.ContainsFunc(value, unicode.IsControl) {
			value = strconv.Quote(value)
		}
		if value != "" {
			fmt.Fprintf(w, "%s\t%s\n", key, value)
		}
	}
	return w.Flush()
}
