package crossings

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// socket is one end of a TCP connection.
type socket struct{ local, peer string }

type socketUse struct {
	pid      int
	received int64
}

// sockets are the open connections on the loopback interface.
type sockets map[socket]socketUse

var (
	pidField      = regexp.MustCompile(`pid=(\d+)`)
	receivedField = regexp.MustCompile(`bytes_received:(\d+)`)
)

func readSockets(t testing.TB) sockets {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "ss", "-tinpOH", "state", "established", "src", "127.0.0.0/8").Output()
	if err != nil {
		t.Fatalf("ss: %v", err)
	}
	number := func(field *regexp.Regexp, line string) (n int64) {
		if m := field.FindStringSubmatch(line); m != nil {
			n, _ = strconv.ParseInt(m[1], 10, 64)
		}
		return n
	}
	all := sockets{}
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) > 3 {
			all[socket{f[2], f[3]}] = socketUse{int(number(pidField, line)), number(receivedField, line)}
		}
	}
	return all
}

// clientHosts are the addresses that the clients of each zone connect from.
var clientHosts = map[string]string{"127.0.0.11": "a", "127.0.0.12": "b", "127.0.0.13": "c"}

// crossedSince returns the bytes that were received from another zone. The store is in no zone. A connection that has been closed
// meanwhile is missed, so clients must stay open until the count is taken.
func (now sockets) crossedSince(before sockets, zoneOfPID map[int]string) (bytes int64) {
	zone := func(s socket) string {
		host, _, _ := strings.Cut(s.local, ":")
		if zone, ok := clientHosts[host]; ok {
			return zone
		}
		return zoneOfPID[now[s].pid]
	}
	for s, use := range now {
		if own, peer := zone(s), zone(socket{s.peer, s.local}); own != "" && peer != "" && own != peer {
			bytes += use.received - before[s].received
		}
	}
	return bytes
}
