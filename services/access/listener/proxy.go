package listener

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
)

// The PROXY protocol is parsed here, not by a library, because the parser must not read one byte past the header: the socket is
// then used directly, for sendfile.

const (
	proxySourcesKey = "proxy.protocol.sources"

	proxyV1Signature = "PROXY "
	proxyV2Signature = "\r\n\r\n\x00\r\nQUIT\n"
	maxProxyV1Bytes  = 107

	proxyV2Local, proxyV2Proxy = 0x20, 0x21
	proxyV2TCP4, proxyV2TCP6   = 0x11, 0x21
)

func parseNetworks(texts []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if address, addressErr := netip.ParseAddr(text); addressErr == nil {
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not an address or a CIDR range such as 10.0.0.0/24", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// readProxyHeader returns the client's address. That is the zero Addr if the proxy speaks for itself, as in a health check.
func readProxyHeader(r io.Reader) (netip.Addr, error) {
	start := make([]byte, len(proxyV2Signature), maxProxyV1Bytes)
	switch _, err := io.ReadFull(r, start); {
	case err != nil:
		return netip.Addr{}, err
	case string(start) == proxyV2Signature:
		return readProxyV2(r)
	case bytes.HasPrefix(start, []byte(proxyV1Signature)):
		return readProxyV1(r, start)
	}
	return netip.Addr{}, errors.New("missing, but required from the addresses in proxy.protocol.sources")
}

func readProxyV1(r io.Reader, line []byte) (netip.Addr, error) {
	for !bytes.HasSuffix(line, []byte("\r\n")) {
		if len(line) == maxProxyV1Bytes {
			return netip.Addr{}, fmt.Errorf("longer than %d bytes", maxProxyV1Bytes)
		}
		line = append(line, 0)
		if _, err := io.ReadFull(r, line[len(line)-1:]); err != nil {
			return netip.Addr{}, err
		}
	}
	fields := strings.Split(strings.TrimSuffix(string(line), "\r\n"), " ")
	if fields[1] == "UNKNOWN" {
		return netip.Addr{}, nil
	}
	if len(fields) == 6 {
		source, _ := netip.ParseAddr(fields[2])
		if (fields[1] == "TCP4" && source.Is4()) || (fields[1] == "TCP6" && source.Is6()) {
			return source.Unmap().WithZone(""), nil
		}
	}
	return netip.Addr{}, fmt.Errorf("%q is not PROXY TCP4|TCP6 source destination port port", line)
}

func readProxyV2(r io.Reader) (netip.Addr, error) {
	var header struct {
		Command, Family byte
		Length          uint16
	}
	if err := binary.Read(r, binary.BigEndian, &header); err != nil {
		return netip.Addr{}, err
	}
	var source []byte
	switch {
	case header.Command == proxyV2Local:
	case header.Command != proxyV2Proxy:
		return netip.Addr{}, fmt.Errorf("unknown version and command %#x", header.Command)
	case header.Family == proxyV2TCP4:
		source = make([]byte, 4)
	case header.Family == proxyV2TCP6:
		source = make([]byte, 16)
	}
	if source != nil && int(header.Length) < 2*(len(source)+2) {
		return netip.Addr{}, fmt.Errorf("%d bytes are too few for two addresses and ports", header.Length)
	}
	if _, err := io.ReadFull(r, source); err != nil {
		return netip.Addr{}, err
	}
	_, err := io.CopyN(io.Discard, r, int64(int(header.Length)-len(source)))
	address, _ := netip.AddrFromSlice(source)
	return address.Unmap(), err
}
