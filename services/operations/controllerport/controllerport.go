// Package controllerport asks a running controller's admin port for backups, passwords and joins, and says what has happened.
package controllerport

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/operations/adminclient"
)

// Controller is the admin port of a running controller.
type Controller struct {
	Address, Keystore, Truststore string
	Dial                          adminclient.Dialer
}

func (c Controller) call(ctx context.Context, method, path string, q url.Values, into any) error {
	return c.send(ctx, method, path, q, nil, into)
}

func (c Controller) send(ctx context.Context, method, path string, q url.Values, body io.Reader, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 2*controllerd.RouteTimeout)
	defer cancel()
	return adminclient.Client{Of: "a controller", Keystore: c.Keystore, Truststore: c.Truststore, Dial: c.Dial}.Send(ctx, method, c.Address, path, q, body, into)
}

// SetPassword gives a user a password for both SCRAM mechanisms.
func (c Controller) SetPassword(ctx context.Context, out io.Writer, user, password string) error {
	if err := c.send(ctx, http.MethodPost, controllerd.PasswordPath, url.Values{"user": {user}}, strings.NewReader(password), &struct{}{}); err != nil {
		return err
	}
	fmt.Fprintf(out, "User %q has the new password.\n", user)
	return nil
}

// PreviewPassword only checks that the controller is ready.
func (c Controller) PreviewPassword(ctx context.Context, out io.Writer, user string) error {
	if err := c.call(ctx, http.MethodGet, "/readyz", nil, io.Discard); err != nil {
		return err
	}
	fmt.Fprintf(out, "The controller at %s would set the password of %q.\n", c.Address, user)
	return nil
}

// Backup saves the cluster's metadata to a file, or to out if the path is "-".
func (c Controller) Backup(ctx context.Context, out io.Writer, path string) error {
	var m backup.Metadata
	if err := c.call(ctx, http.MethodPost, controllerd.BackupPath, nil, &m); err != nil {
		return err
	}
	summary, err := m.Summary()
	if err != nil {
		return err
	}
	if path == "-" {
		data, err := backup.Encode(&m)
		if err == nil {
			_, err = out.Write(data)
		}
		return err
	}
	if err := backup.Write(path, &m); err != nil {
		return err
	}
	fmt.Fprintf(out, "Saved %s to %s.\n", summary, path)
	return nil
}

// Join makes a waiting controller a voter.
func (c Controller) Join(ctx context.Context, out io.Writer, replace bool) error {
	if err := c.call(ctx, http.MethodPost, controllerd.JoinPath, url.Values{"replace": {strconv.FormatBool(replace)}}, &struct{}{}); err != nil {
		return err
	}
	fmt.Fprintln(out, "The controller is a voter.")
	return nil
}

// PreviewJoin only checks that the admin port answers. The quorum decides during the join whether it takes the controller.
func (c Controller) PreviewJoin(ctx context.Context, out io.Writer, replace bool) error {
	if err := c.call(ctx, http.MethodGet, "/livez", nil, io.Discard); err != nil {
		return err
	}
	fmt.Fprintf(out, "The controller at %s would ask to become a voter.\n", c.Address)
	if replace {
		fmt.Fprintln(out, "The voter with the same node.id would be removed first.")
	}
	return nil
}
