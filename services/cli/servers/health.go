package servers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

const (
	// healthVariable names a Unix socket. An image's health check cannot know which ports a service has, or log in to them.
	healthVariable = "CHANCERY_HEALTH_SOCKET"
	healthTimeout  = 10 * time.Second
)

func healthCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "health",
		Short: "Check that the service in this container is ready",
		Long: "Check that the service in this container is ready.\n\n" +
			"It asks at the Unix socket in " + healthVariable + ", which the image sets for both. It needs no port and no password.",
		Args: session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := askHealth(c.Context(), os.Getenv(healthVariable)); err != nil {
				return session.Failed(err)
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), "ready")
			return session.Failed(err)
		},
	}
}

func askHealth(ctx context.Context, socket string) error {
	if socket == "" {
		return errors.New(healthVariable + " is not set; give the service and this command the same path, or use 'chancery diagnose' for a cluster")
	}
	client := http.Client{Timeout: healthTimeout, Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	resp, err := client.Get("http://localhost/")
	if err != nil {
		return fmt.Errorf("not ready: the service is starting, stopping or stuck: %w", errors.Unwrap(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(resp.Body) // The status has said enough.
		return fmt.Errorf("not ready: %s", strings.TrimSpace(string(reason)))
	}
	return nil
}

// serveHealth answers askHealth in the background until ctx ends. Without a socket it does nothing.
func serveHealth(ctx context.Context, socket string, ready func() error) error {
	if socket == "" {
		return nil
	}
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(socket) // A killed process has left it. If it stays, Listen fails.
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := &http.Server{ReadHeaderTimeout: healthTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(l) }() // The health check reports a server that has ended.
	return nil
}
