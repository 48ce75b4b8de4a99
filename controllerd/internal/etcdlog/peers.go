package etcdlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	etcdtransport "go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"

	"chancery.example/chancery.git/services/access/mtls"
)

// This file has the connections between the controllers' etcd members: the addresses at which they dial each other, with or without TLS,
// and the port that each serves.

// peerReadTimeout is etcd's own limit for one request of a peer, which may carry a whole snapshot.
const peerReadTimeout = 5 * time.Minute

const tlsScheme = "https://"

// PeerAddress returns how a member announces its "host:port" to the others: prefixed with https:// if they should dial TLS.
func PeerAddress(address string, id *mtls.Identity) string {
	if id.Dials() {
		return tlsScheme + address
	}
	return address
}

func peerURL(address string) string {
	if strings.HasPrefix(address, tlsScheme) {
		return address
	}
	return "http://" + address
}

// checkScheme refuses a mode in which the others could not reach this member. They dial the URL that the quorum has on record,
// and changing that takes a working quorum.
func (m *Member) checkScheme(id *mtls.Identity) error {
	own := m.etcd.Server.Cluster().Member(m.etcd.Server.MemberID())
	if own == nil || len(own.PeerURLs) == 0 || m.isOnlyVoter() {
		return nil
	}
	switch dialedWithTLS := strings.HasPrefix(own.PeerURLs[0], tlsScheme); {
	case !dialedWithTLS && id.Required():
		return errors.New("the other controllers still dial this one in plaintext; run all controllers with cluster.ssl.mode=prefer before require")
	case dialedWithTLS && id == nil:
		return errors.New("the other controllers dial this one with TLS; run all controllers with cluster.ssl.mode=allow before removing their certificates")
	}
	return nil
}

// setVoters sets the members' addresses. They only matter at the first start; afterwards etcd's files have them.
func setVoters(e *embed.Config, c Config) error {
	own := c.JoinAddress
	var members []string
	for _, v := range c.Voters {
		members = append(members, memberName(v.ID)+"="+peerURL(PeerAddress(v.Address, c.Identity)))
		if v.ID == c.ID {
			own = v.Address
		}
	}
	if own == "" && len(c.Voters) > 0 {
		return fmt.Errorf("controller %d is not among the voters", c.ID)
	}
	if c.JoinAddress != "" {
		e.ClusterState = embed.ClusterStateFlagExisting
	}
	for _, m := range c.Join {
		members = append(members, m.Name+"="+peerURL(m.Address))
	}
	e.AdvertisePeerUrls = []url.URL{{Scheme: "http", Host: cmp.Or(own, noAddress)}}
	if c.Identity.Dials() {
		e.AdvertisePeerUrls[0].Scheme = "https"
	}
	if id := c.Identity; id != nil {
		// etcd uses this only to dial members that advertise https. It reads the key at each handshake, the CAs once.
		e.PeerTLSInfo = etcdtransport.TLSInfo{
			CertFile: id.Keystore, KeyFile: id.Keystore, TrustedCAFile: id.Truststore, ServerName: mtls.Controller.DNSName(),
		}
	}
	e.InitialCluster = cmp.Or(strings.Join(members, ","), e.InitialClusterFromName(e.Name))
	return nil
}

// servePeers opens the port that the other members dial. Unlike etcd's own listener it can take TLS and plaintext on
// one port, which lets a running quorum switch.
func (m *Member) servePeers(c Config, advertised string) error {
	if m.portless {
		return nil
	}
	if err := m.checkScheme(c.Identity); err != nil {
		return err
	}
	l, err := listenPeers(cmp.Or(c.ListenAddress, advertised))
	if err != nil {
		return fmt.Errorf("listen for the other controllers: %w", err)
	}
	l = c.Identity.Listener(l, mtls.Port{Clients: []mtls.Role{mtls.Controller}})
	m.peers = &http.Server{
		Handler:     closingPosts(m.untilLeft(etcdhttp.NewPeerHandler(m.etcd.GetLogger(), m.etcd.Server))),
		ReadTimeout: peerReadTimeout,
		ErrorLog:    slog.NewLogLogger(m.logger.Handler(), slog.LevelDebug),
	}
	go func() {
		if err := m.peers.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			m.fail(fmt.Errorf("serve the other controllers: %w", err))
		}
	}()
	return nil
}

// untilLeft refuses requests while etcd stops. One that reads the closed database panics, and keeps a lock that the next one waits for.
func (m *Member) untilLeft(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.left.Load() {
			http.Error(w, "this controller is stopping", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// closingPosts ends a connection after each POST. etcd refuses what is meant for another cluster or member, but a sender that has
// reached a reused address would keep the connection for its snapshots. Raft's usual messages go over streams, which dial anew.
func closingPosts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// listenPeers binds the address if it is one of this machine's. For a name, or an address that NAT or a Kubernetes service
// forwards here, it binds the port on all interfaces.
func listenPeers(address string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	timeouts := etcdtransport.WithTimeout(rafthttp.ConnReadTimeout, rafthttp.ConnWriteTimeout)
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		if l, err := etcdtransport.NewListenerWithOpts(address, "http", timeouts); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return l, err
		}
	}
	return etcdtransport.NewListenerWithOpts(":"+port, "http", timeouts)
}
