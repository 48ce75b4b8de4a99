package app_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/app"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/testkit"
)

// startAll starts and stops `chancery all` with a file of some lines.
func startAll(t *testing.T, flags app.AllFlags, lines ...string) error {
	t.Helper()
	settings, err := config.Load("", []string{"admin.listeners=", "console.listeners="})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		settings.Set(key, value, "a file")
	}
	if err := app.CompleteAll(settings, flags); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	return app.Run(ctx, options(app.All, settings), func(*app.Process) { cancel() })
}

func TestAMissingLineEndsNoLogins(t *testing.T) {
	const plaintext = "listeners=PLAINTEXT://127.0.0.1:0"
	for name, lines := range map[string][]string{
		"passwords": {"listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512"},
		"tenants":   {plaintext, "tenant.listener.names=PLAINTEXT"},
	} {
		t.Run(name, func(t *testing.T) {
			flags := app.AllFlags{Dir: t.TempDir(), DirGiven: true, KafkaListen: "127.0.0.1:0", KafkaListenGiven: true}
			if err := startAll(t, flags, lines...); err != nil {
				t.Fatal(err)
			}
			inContainer := app.AllFlags{Dir: flags.Dir, DirGiven: true, KafkaListen: flags.KafkaListen, ContainerRoot: t.TempDir()}
			for _, again := range []app.AllFlags{flags, flags, inContainer} {
				if err := startAll(t, again); err == nil || !strings.Contains(err.Error(), "--set listeners=PLAINTEXT://") {
					t.Fatalf("without the file: got %v, want a refusal with its remedy", err)
				}
			}
			for _, asked := range [][]string{lines, {plaintext}, nil} {
				if err := startAll(t, flags, asked...); err != nil {
					t.Fatalf("with %q: %v", asked, err)
				}
			}
		})
	}
}

// startService returns once a service is ready. It runs until the test ends.
func startService(t *testing.T, target app.Target, lines ...string) error {
	t.Helper()
	settings, err := config.Load("", append([]string{"admin.listeners="}, lines...))
	if err != nil {
		t.Fatal(err)
	}
	ready := make(chan struct{})
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	go func() { ended <- app.Run(ctx, options(target, settings), func(*app.Process) { close(ready) }) }()
	select {
	case err := <-ended:
		cancel()
		return errors.Join(errors.New("not started"), err)
	case <-ready:
		t.Cleanup(func() {
			cancel()
			<-ended
		})
		return nil
	}
}

func TestAnAddedGatewayEndsNoLogins(t *testing.T) {
	address := testkit.FreeAddress(t)
	if err := startService(t, app.Controllerd, "node.id=1", "grpc.listeners="+address, "metadata.log.dir="+t.TempDir()); err != nil {
		t.Fatal(err)
	}
	bootstrap := "controller.quorum.bootstrap.servers=" + address
	if err := startService(t, app.Gateway, bootstrap, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512"); err != nil {
		t.Fatal(err)
	}
	if err := startService(t, app.Gateway, bootstrap); err == nil || !strings.Contains(err.Error(), "listeners=PLAINTEXT://:9092") {
		t.Errorf("without listeners: got %v, want a refusal with its remedy", err)
	}
	if err := startService(t, app.Gateway, bootstrap, "listeners=PLAINTEXT://127.0.0.1:0"); err != nil {
		t.Errorf("with a written listener: %v", err)
	}
}
