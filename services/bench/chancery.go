package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/operations/playground"
	"chancery.example/chancery.git/services/testkit/ports"
)

const (
	// playgroundPorts is more than the largest playground needs.
	playgroundPorts = 40
	// noFilePassing is set because processes on separate hosts cannot pass files.
	noFilePassing = "fetch.file.passing.enable=false"
	// tenantListener is the listener of a secure playground that takes logins.
	tenantListener = "SASL_SSL"
	tenant         = "bench"
)

func (c *deployment) startChancery(ctx context.Context, o options, settings []string) error {
	if c.tiered {
		endpoint, err := c.startStore(ctx, o)
		if err != nil {
			return err
		}
		settings = append(storeSettings(endpoint), settings...)
	}
	if c.platform {
		settings = append(platformSettings(), settings...)
	}
	if c.noWriteBack {
		settings = append([]string{"log.dir.writeback.enable=false"}, settings...)
	}
	binary := o.binary
	if c.released {
		binary = o.release
	}
	if c.program == initProgram {
		return c.startRecommended(ctx, binary, slices.Concat(settings, o.settings))
	}
	port, err := ports.FreeRun(playgroundPorts)
	if err != nil {
		return err
	}
	if c.program == playgroundProgram {
		return c.startPlayground(ctx, binary, port, slices.Concat([]string{noFilePassing}, settings, o.settings))
	}
	c.admins = map[string]string{"all": hostPort(loopback, port+1)}
	args := []string{"all", "--data", c.dir, "--kafka-listen", hostPort(loopback, port), "--set", "admin.listeners=" + c.admins["all"]}
	c.bootstrap, err = c.spawnAndWait(ctx, binary, slices.Concat(args, setFlags(settings), setFlags(o.settings))...)
	return err
}

func setFlags(settings []string) (flags []string) {
	for _, s := range settings {
		flags = append(flags, "--set", s)
	}
	return flags
}

func (c *deployment) startPlayground(ctx context.Context, binary string, port int, settings []string) (err error) {
	args := []string{"playground", "--data", c.dir, "--base-port", strconv.Itoa(port), "--storage", strconv.Itoa(c.nodes),
		"--gateways", "1", "--controllers", "1", "--coordinators", "1", "--mirroring", "0"}
	tiering := "0"
	if c.tiered {
		tiering = "1"
	}
	args = append(args, "--tiering", tiering)
	if c.secure {
		args = append(args, "--secure", "--set", "tenant.listener.names="+tenantListener)
	}
	c.bootstrap, err = c.spawnAndWait(ctx, binary, append(args, setFlags(settings)...)...)
	if err != nil {
		return err
	}
	var processes []playground.Process
	out, err := exec.CommandContext(ctx, binary, "playground", "status", "--json", "--data", c.dir).Output()
	if err == nil {
		err = json.Unmarshal(out, &processes)
	}
	if err != nil {
		return fmt.Errorf("playground status: %w", err)
	}
	// The supervisor does not count.
	c.pids = nil
	c.admins = map[string]string{}
	for _, p := range processes {
		c.pids = append(c.pids, p.PID)
		c.admins[p.Name] = p.Addresses["admin"]
	}
	if c.platform {
		return c.createPlatformTenants(ctx)
	}
	if !c.secure {
		return nil
	}
	secrets, err := playground.ReadSecrets(c.dir)
	if err != nil {
		return err
	}
	return c.createTenant(ctx, binary, c.admins["gateway-1"], tenantListener, certificatesIn(c.dir), secrets.Passwords[user])
}

// createTenant makes the load's user the super user of a tenant, through a gateway's admin port.
func (c *deployment) createTenant(ctx context.Context, binary, admin, listener string, pki certs.Dir, password string) (err error) {
	c.adminTLS, err = tlsConfig(pki, pki.Role(mtls.Admin))
	if err != nil {
		return err
	}
	command := func(args ...string) error {
		return runCommand(ctx, binary, append(args, "--admin", admin, "--keystore", pki.Role(mtls.Admin), "--truststore", pki.CA())...)
	}
	args := []string{"tenants", "create", tenant, "listeners=" + listener, "principals=User:" + user, "super.users=User:" + user}
	if c.quota {
		args = append(args, fmt.Sprint("produce.byte.rate=", quotaBytesPerSecond), fmt.Sprint("fetch.byte.rate=", quotaBytesPerSecond),
			fmt.Sprint("request.rate=", quotaRequestsPerSecond))
	}
	if err := command(args...); err != nil {
		return err
	}
	// A new tenant may not sync every record, which some loads do.
	if err := command("policies", "remove", "flush.messages", "--tenant", tenant); err != nil {
		return err
	}
	return c.logInWith(pki, password)
}
