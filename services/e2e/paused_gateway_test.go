package e2e_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// A client whose gateway is paused sends its request elsewhere and goes on. The first copy would then end a later transaction.
func TestRequestsLapseWhileAGatewayIsPaused(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	for name, test := range map[string]struct {
		pause  time.Duration
		closes bool
	}{
		"the client closes":                      {2500 * time.Millisecond, true},
		"a load balancer resets only the client": {6500 * time.Millisecond, false},
	} {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1})
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", p.Bootstrap[0])
			testkit.Must(t, err)
			defer conn.Close()
			testkit.Must(t, conn.SetDeadline(time.Now().Add(testkit.RecoveryTime)))
			send := func() {
				end := kmsg.NewPtrEndTxnRequest()
				end.TransactionalID = "ledger"
				end.Commit = true
				_, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, end, 1))
				testkit.Must(t, err)
			}
			receive := func() error {
				var size int32
				if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
					return err
				}
				_, err := io.CopyN(io.Discard, conn, int64(size))
				return err
			}
			send()
			testkit.Must(t, receive())

			p.Pause("gateway-1")
			<-time.After(test.pause) // The length of the pause is the input.
			send()
			if test.closes {
				testkit.Must(t, conn.(*net.TCPConn).CloseWrite())
			}
			p.Resume("gateway-1")
			if err := receive(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("reading the response gave %v, want a closed connection", err)
			}
		})
	}
}
