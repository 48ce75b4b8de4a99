package adminport

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
)

// errNoSocket means that no process of this machine holds the other end of a connection.
var errNoSocket = errors.New("no process holds the connection")

// accountOf returns the id of the user who holds the other end of a request's connection.
func accountOf(r *http.Request) (uid int, err error) {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	caller, err := netip.ParseAddrPort(r.RemoteAddr)
	if local == nil || err != nil {
		return 0, errNoSocket
	}
	from := unmapped(caller)
	to := unmapped(local.AddrPort())
	if runtime.GOOS != "linux" {
		return ownerByLsof(r.Context(), from, to)
	}
	// The kernel lists its sockets a page at a time, and may skip one if others close meanwhile.
	for range 3 {
		for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
			uid, err = ownerIn(table, from, to)
			if !errors.Is(err, errNoSocket) && !errors.Is(err, fs.ErrNotExist) {
				return uid, err
			}
		}
	}
	return 0, errNoSocket
}

func unmapped(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

func ownerIn(table string, from, to netip.AddrPort) (int, error) {
	const localField, remoteField, uidField, inodeField = 1, 2, 7, 9
	f, err := os.Open(table)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		// A socket that its process has closed has no inode, and is listed as root's.
		if len(fields) > inodeField && fields[inodeField] != "0" && kernelAddress(fields[localField]) == from && kernelAddress(fields[remoteField]) == to {
			return strconv.Atoi(fields[uidField])
		}
	}
	return 0, errors.Join(errNoSocket, lines.Err())
}

// kernelAddress parses text such as 0100007F:25AC, whose address is in words of the machine's byte order. It is zero for other text.
func kernelAddress(text string) netip.AddrPort {
	host, portText, _ := strings.Cut(text, ":")
	words, hostErr := hex.DecodeString(host)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	if hostErr != nil || portErr != nil {
		return netip.AddrPort{}
	}
	for word := words; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	address, _ := netip.AddrFromSlice(words) // It is zero for another length.
	return unmapped(netip.AddrPortFrom(address, uint16(port)))
}

// ownerByLsof is for macOS, where it sees only the processes of this user.
func ownerByLsof(ctx context.Context, from, to netip.AddrPort) (int, error) {
	out, err := exec.CommandContext(ctx, "lsof", "-nP", "-Fun", fmt.Sprintf("-iTCP:%d", from.Port())).Output()
	uid := ""
	for line := range strings.SplitSeq(string(out), "\n") {
		if text, ok := strings.CutPrefix(line, "u"); ok {
			uid = text
		}
		if line == fmt.Sprintf("n%s->%s", from, to) {
			return strconv.Atoi(uid)
		}
	}
	return 0, errors.Join(errNoSocket, err)
}
