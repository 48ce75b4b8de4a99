package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"mvdan.cc/sh/v3/interp"
)

func env(args []string) error {
	if len(args) == 0 {
		fmt.Println(strings.Join(os.Environ(), "\n"))
		return nil
	}
	if strings.HasPrefix(args[0], "-") || strings.Contains(args[0], "=") {
		return usage("env [COMMAND [ARGUMENT...]]")
	}
	return replaceProcess(args...)
}

// hostname prints only one address for -i, because scripts put it before a port.
func hostname(args []string) error {
	o, ok := parse(args, "i")
	if !ok || len(o.operands) > 0 {
		return usage("hostname [-i]")
	}
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	if o.has("i") {
		address, err := net.ResolveIPAddr("ip", name)
		if err != nil {
			return err
		}
		name = address.String()
	}
	fmt.Println(name)
	return nil
}

func netcat(args []string) error {
	o, ok := parse(args, "z v w=")
	timeout, err := parseSeconds(cmp.Or(o.get("w"), "0"))
	if !ok || err != nil || !o.has("z") || len(o.operands) != 2 {
		return usage("nc -z [-v] [-w SECONDS] HOST PORT")
	}
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(o.operands[0], o.operands[1]), timeout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "nc:", err)
		return interp.ExitStatus(exitNo)
	}
	if o.has("v") {
		fmt.Fprintln(os.Stderr, "nc: connected to", conn.RemoteAddr())
	}
	return conn.Close()
}

func sleep(args []string) error {
	duration, err := parseSeconds(strings.Join(args, " "))
	if err != nil {
		return usage("sleep SECONDS")
	}
	<-time.After(duration)
	return nil
}

func parseSeconds(text string) (time.Duration, error) {
	if strings.ContainsAny(text, "smh") {
		return time.ParseDuration(text)
	}
	return time.ParseDuration(text + "s")
}
