package transport

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Addresses are reused, and gRPC keeps a healthy connection for ever, whoever is at its end. So each call says whom it is for, any other
// server refuses it, and the caller closes the connection, which makes it resolve the name again. The check is for each call because a
// proxy may send the calls of one connection to different servers.

const (
	// wantedHeader has three values: the cluster, the role and the id. Each is empty if the caller does not know it.
	wantedHeader = "chancery-wanted-bin"
	// wrongPeer begins the message of a refusal.
	wrongPeer = "the address leads to the wrong process: "
)

// Self says who a process is. Its functions must not block.
type Self struct {
	Role mtls.Role
	ID   int32
	// Cluster returns the cluster's id, or nothing while the process has not learned it.
	Cluster func() string
	// IsSibling reports whether an address belongs to another instance of the role. Controllers need it, because they are dialed
	// without an id.
	IsSibling func(address string) bool
}

// Instance returns a dialer for the one server of the role that has this id.
func (d *Dialer) Instance(id int32) *Dialer {
	one := *d
	one.id = strconv.Itoa(int(id))
	return &one
}

// naming adds to a call whom it is for.
func (d *Dialer) naming(ctx context.Context) context.Context {
	cluster := ""
	if d.options.Self != nil {
		cluster = d.options.Self.Cluster()
	}
	return metadata.AppendToOutgoingContext(ctx, wantedHeader, cluster, wantedHeader, string(d.server), wantedHeader, d.id)
}

// admit refuses a call that is meant for another process, before gRPC looks for its service.
func (s *Self) admit(ctx context.Context, call *tap.Info) (context.Context, error) {
	if s == nil {
		return ctx, nil
	}
	problem := s.mismatch(call.Header[wantedHeader], call.Header[":authority"])
	if problem == "" {
		return ctx, nil
	}
	return ctx, status.Errorf(codes.Unavailable, "%s%s %d%s", wrongPeer, s.Role, s.ID, problem)
}

// mismatch says how this process differs from the one that a caller wants; it is empty if it does not.
func (s *Self) mismatch(wanted, dialed []string) string {
	if len(dialed) > 0 && s.IsSibling(dialed[0]) {
		return ", which has another address"
	}
	if len(wanted) < 3 {
		return ""
	}
	cluster := wanted[0]
	role := wanted[1]
	id := wanted[2]
	switch own := s.Cluster(); {
	case role != "" && role != string(s.Role), id != "" && id != strconv.Itoa(int(s.ID)):
		return strings.TrimSpace(fmt.Sprintf(", not %s %s", role, id))
	case cluster == "" || cluster == own:
		return ""
	case own == "":
		return ", which is starting and does not know its cluster yet"
	default:
		return fmt.Sprintf(" of the cluster %s, not of %s", own, cluster)
	}
}

// dialedInfo leads from an outgoing call to its connection.
type dialedInfo struct {
	credentials.AuthInfo
	conn net.Conn
}

// fromPeer is FromStatus for a call that went to a peer over the network. A wrong peer counts as one that was not reached.
func fromPeer(ctx context.Context, to *peer.Peer, err error) error {
	st := status.Convert(err)
	refused := st.Code() == codes.Unavailable && strings.HasPrefix(st.Message(), wrongPeer)
	if to == nil || !refused {
		return FromStatus(ctx, err)
	}
	if info, ok := to.AuthInfo.(dialedInfo); ok {
		_ = info.conn.Close() // gRPC notices, and dials again for the next call.
	}
	return &unsentError{&lostError{errcode.NetworkException.Wrap(err)}}
}
