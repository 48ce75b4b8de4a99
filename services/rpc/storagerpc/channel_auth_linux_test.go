package storagerpc

import (
	"fmt"
	"net"
	"os"
	"testing"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
)

func TestChannelAuthentication(t *testing.T) {
	pki := mtlstest.Issue(t)
	for _, network := range []string{"unix", "unixpacket"} {
		l, err := net.ListenUnix(network, &net.UnixAddr{Net: network, Name: fmt.Sprintf("@%s/%d", t.Name(), os.Getpid())})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, c := range []struct {
			client, server mtls.Role
			mode           mtls.Mode
			want           bool
		}{
			{mtls.Gateway, mtls.Storage, mtls.Require, true},
			{"", mtls.Storage, mtls.Prefer, true},
			{"", mtls.Storage, mtls.Require, false},
			{mtls.Monitor, mtls.Storage, mtls.Require, false},
			{mtls.Gateway, mtls.Tiering, mtls.Require, false},
			{mtls.Gateway, "", mtls.Require, false},
		} {
			client := mtlstest.Identity(t, pki, c.client, c.mode)
			server := mtlstest.Identity(t, pki, c.server, c.mode)
			sent := make(chan channelToken)
			go func() {
				conn, token, err := dialSamePeer(l.Addr().(*net.UnixAddr), client, mtls.Storage)
				sent <- token
				if err == nil {
					conn.Close()
				}
			}()
			conn, err := l.AcceptUnix()
			if err != nil {
				t.Fatal(err)
			}
			token, err := receiveToken(conn, server)
			conn.Close()
			if got := token == <-sent; got != c.want {
				t.Errorf("%s, %q to %q in mode %s: token delivered: %t (%v), want %t", network, c.client, c.server, c.mode, got, err, c.want)
			}
		}
	}
}
