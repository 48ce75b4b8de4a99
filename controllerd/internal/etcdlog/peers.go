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
)

// peerReadTimeout is etcd's own limit for one request of a peer, which may carry a whole snapshot.
const peerReadTimeout = 5 * time.Minute

// setVoters sets the members' addresses. They only matter at the first start; afterwards etcd's files have them.
func setVoters(e *embed.Config, c Config) error {
	own := c.JoinAddress
	var members []string
	for _, v := range c.Voters {
		members = append(members, memberName(v.ID)+"=http://"+v.Address)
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
		members = append(members, m.Name+"=http://"+m.Address)
	}
	e.AdvertisePeerUrls = []url.URL{{Scheme: "http", Host: cmp.Or(own, noAddress)}}
	e.InitialCluster = cmp.Or(strings.Join(members, ","), e.InitialClusterFromName(e.Name))
	return nil
}

// servePeers opens the port that the other members dial.
func (m *Member) servePeers(c Config, advertised string) error {
	if m.portless {
		return nil
	}
	l, err := listenPeers(cmp.Or(c.ListenAddress, advertised))
	if err != nil {
		return fmt.Errorf("listen for the other controllers: %w", err)
	}
	m.peers = &http.Server{
		Handler:     etcdhttp.NewPeerHandler(m.etcd.GetLogger(), m.etcd.Server),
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
