// Package sockets counts the bytes between the processes of one host, which stand for several machines or zones. It needs ss from iproute2.
package sockets

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// socket is one end of a TCP connection.
type socket struct{ local, peer string }

type use struct {
	pid      int
	received int64
}

// Open are the established connections on the loopback interface.
type Open map[socket]use

var (
	pidField      = regexp.MustCompile(`pid=(\d+)`)
	receivedField = regexp.MustCompile(`bytes_received:(\d+)`)
)

// Read returns the connections with what each has received so far.
func Read(ctx context.Context) (Open, error) {
	out, err := exec.CommandContext(ctx, "ss", "-tinpOH", "state", "established", "src", "127.0.0.0/8").Output()
	if err != nil {
		return nil, fmt.Errorf("ss: %w", err)
	}
	number := func(field *regexp.Regexp, line string) (n int64) {
		if m := field.FindStringSubmatch(line); m != nil {
			n, _ = strconv.ParseInt(m[1], 10, 64) // It has only digits.
		}
		return n
	}
	all := Open{}
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) > 3 {
			all[socket{f[2], f[3]}] = use{int(number(pidField, line)), number(receivedField, line)}
		}
	}
	return all, nil
}

// CrossedSince returns the bytes that were received from another place. placeOf takes a socket's own host and its process, and is empty for
// one that does not count. A connection that has been closed meanwhile is missed.
func (now Open) CrossedSince(before Open, placeOf func(host string, pid int) string) (bytes int64) {
	place := func(s socket) string {
		host, _, _ := strings.Cut(s.local, ":")
		return placeOf(host, now[s].pid)
	}
	for s, use := range now {
		if own, peer := place(s), place(socket{s.peer, s.local}); own != "" && peer != "" && own != peer {
			bytes += use.received - before[s].received
		}
	}
	return bytes
}
