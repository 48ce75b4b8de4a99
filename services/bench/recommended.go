package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit/ports"
)

// This file runs the cluster that 'chancery init' writes, with its HAProxy. Each machine is an address on the loopback interface, so the
// files keep their ports, and only their paths change.

const (
	// The listener of init's gateways for tenants.
	initTenantListener, initTenantPort = "TENANTS", 9098
	// firstMachineUser and the next ids own the machines' processes, so that a storage node passes files only within its machine.
	firstMachineUser = 60001
)

func (c *deployment) startRecommended(ctx context.Context, binary string, settings []string) error {
	// No other cluster has this port, so its two bytes make a network that none has either.
	unique, err := ports.FreeRun(1)
	if err != nil {
		return err
	}
	network := fmt.Sprintf("127.%d.%d.", unique/256, unique%256)
	balancer := network + "10"
	hosts := []string{network + "11", network + "12", network + "13"}
	folder := filepath.Join(c.dir, "cluster")
	if err := c.writeFolder(ctx, binary, folder, balancer, hosts, settings); err != nil {
		return err
	}
	// The machines' users may be unable to reach the binary where it is.
	shared := filepath.Join(c.dir, "chancery")
	if err := runCommand(ctx, "cp", binary, shared); err != nil {
		return err
	}
	if err := runCommand(ctx, "chmod", "a+x", filepath.Dir(c.dir), c.dir, folder); err != nil {
		return err
	}
	gateways, err := c.startMachines(ctx, shared, folder, hosts)
	if err != nil {
		return err
	}
	// A client that came before a gateway would stay with another one.
	for _, admin := range gateways {
		if err := await(ctx, "the gateway at "+admin, func(ctx context.Context) error {
			_, err := c.getAdmin(ctx, admin+"/readyz", time.Second)
			return err
		}); err != nil {
			return err
		}
	}
	if err := c.startHAProxy(ctx, folder, balancer); err != nil {
		return err
	}
	const password = "the password of the load"
	err = await(ctx, "HAProxy, to create the user", func(ctx context.Context) error {
		setPassword := exec.CommandContext(ctx, binary, "users", "set", user, "--command-config", filepath.Join(folder, "admin.properties"))
		setPassword.Stdin = strings.NewReader(password)
		if out, err := setPassword.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if err != nil {
		return err
	}
	c.bootstrap = []string{hostPort(balancer, initTenantPort)}
	return c.createTenant(ctx, binary, gateways[0], initTenantListener, certs.Dir(filepath.Join(folder, "secrets")), password)
}

func (c *deployment) writeFolder(ctx context.Context, binary, folder, balancer string, hosts, settings []string) error {
	// The first two only shorten the end, when all processes stop.
	settings = append([]string{"shutdown.delay.ms=0", "controlled.shutdown.enable=false", "proxy.protocol.sources=" + balancer}, settings...)
	settings = append(settings, "authorizer.audit=none", "log.level=error", "log.format=json") // With these, only errors reach the terminal.
	if os.Geteuid() != 0 {                                                                     // All machines then have one user.
		settings = append(settings, noFilePassing)
	}
	args := slices.Concat([]string{"init", "--dir", folder, "--machines", strings.Join(hosts, ","), "--address", balancer}, setFlags(settings))
	if err := runCommand(ctx, binary, args...); err != nil || !c.joined {
		return err
	}
	err := rewrite(filepath.Join(folder, "cluster.yaml"), func(text string) string {
		return regexp.MustCompile(`(?m)^  - host: .*\n`).ReplaceAllString(text, "$0    joined: true\n")
	})
	if err != nil {
		return err
	}
	return runCommand(ctx, binary, "init", "--dir", folder)
}

// startMachines starts init's services, and returns the addresses of the gateways' admin ports. The controllers come first, so that they
// stop last.
func (c *deployment) startMachines(ctx context.Context, binary, folder string, hosts []string) (gateways []string, _ error) {
	for machine := 0; machine < len(hosts) && os.Geteuid() == 0; machine++ {
		if err := runCommand(ctx, "chown", "-R", fmt.Sprint(firstMachineUser+machine), filepath.Join(folder, hosts[machine])); err != nil {
			return nil, err
		}
	}
	c.admins = map[string]string{}
	for _, service := range []string{"controllerd", "coordinatord", "gateway", "storaged"} { // A joined node needs its gateway's file.
		for machine, host := range hosts {
			home := filepath.Join(folder, host)
			file := filepath.Join(home, service+".properties")
			var admin string
			err := rewrite(file, func(text string) string {
				_, rest, _ := strings.Cut(text, "\nadmin.listeners=")
				admin, _, _ = strings.Cut(rest, "\n")
				return strings.ReplaceAll(text, "/etc/chancery", home)
			})
			if err != nil {
				return nil, err
			}
			if service == "gateway" {
				gateways = append(gateways, admin)
			}
			if service == "gateway" && c.joined {
				continue
			}
			c.admins[fmt.Sprint(service, "-", machine+1)] = admin
			if err := c.startAs(firstMachineUser+machine, home, exec.Command(binary, service, "--config", file)); err != nil {
				return nil, err
			}
		}
	}
	return gateways, nil
}

// startAs starts a process in a machine's folder. Only root can give it the machine's own user.
func (c *deployment) startAs(userID int, home string, server *exec.Cmd) error {
	server.Dir = home
	server.Stderr = os.Stderr
	if os.Geteuid() == 0 {
		server.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(userID), Gid: uint32(userID)}}
	}
	return c.spawnOn(home, server)
}

// startHAProxy runs the folder's file as this user, without a log, and with the balancer's address as that of its connections.
func (c *deployment) startHAProxy(ctx context.Context, folder, balancer string) error {
	config := filepath.Join(folder, "haproxy.cfg")
	err := rewrite(config, func(text string) string {
		text = regexp.MustCompile(`(?m)^  (user|group|log|option tcplog).*\n`).ReplaceAllString(text, "")
		return strings.Replace(text, "\ndefaults\n", "\ndefaults\n  source "+balancer+"\n", 1)
	})
	if err != nil {
		return err
	}
	server := exec.CommandContext(ctx, "haproxy", "-q", "-db", "-f", config)
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		return err
	}
	c.balancer = server.Process.Pid
	c.cleanUps = append(c.cleanUps, func() {
		_ = server.Process.Kill() // It may have ended, which has failed the load.
		_ = server.Wait()
	})
	return nil
}

func rewrite(path string, change func(string) string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(change(string(data))), 0o600)
}

func runCommand(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", filepath.Base(program), strings.Join(args, " "), err, out)
	}
	return nil
}
