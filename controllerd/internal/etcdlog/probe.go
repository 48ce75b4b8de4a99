package etcdlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
)

const (
	// probeTimeout bounds a question to another voter, and is the pause between them while there is no leader.
	probeTimeout       = time.Second
	maxMemberListBytes = 1 << 20
)

// HasLog reports whether a member has ever run in a directory.
func HasLog(dir string) bool { return wal.Exist(datadir.ToWALDir(dir)) }

// askMembers returns the quorum's members as the peer at a URL knows them. That works without a leader.
func askMembers(ctx context.Context, peer string, id *mtls.Identity) (members []membership.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	direct := &http.Transport{DisableKeepAlives: true}
	if id != nil {
		direct.TLSClientConfig = id.ClientConfig(mtls.Controller)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, peer+"/members", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := direct.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxMemberListBytes)).Decode(&members); err != nil {
		return nil, fmt.Errorf("not a quorum port: %w", err)
	}
	return members, nil
}

// Established looks for a quorum that a voter without a log must join instead of founding: one that it has voted in before, or that
// has gone on without it. It returns the gRPC addresses of the other controllers, or none if the quorum is new or nobody answers.
func Established(ctx context.Context, self int32, voters []Voter, id *mtls.Identity) (controllers []string, wasVoter bool) {
	for _, v := range voters {
		if v.ID == self {
			continue
		}
		members, _ := askMembers(ctx, peerURL(PeerAddress(v.Address, id)), id) // Voters start in any order.
		own := slices.IndexFunc(members, func(m membership.Member) bool { return m.Name == memberName(self) })
		if own >= 0 && len(members[own].ClientURLs) == 0 {
			continue // A member publishes its address when it first takes part.
		}
		for i, m := range members {
			if i != own && len(m.ClientURLs) > 0 {
				controllers = append(controllers, strings.TrimPrefix(m.ClientURLs[0], "http://"))
			}
		}
		if controllers != nil {
			return controllers, own >= 0
		}
	}
	return nil, false
}

// Missing names the voters that did not answer since the quorum lost its leader; nil if none is known.
func (m *Member) Missing() error {
	if err := m.missing.Load(); err != nil {
		return *err
	}
	return nil
}

// watchVoters keeps Missing up to date.
func (m *Member) watchVoters(ctx context.Context) {
	for lifecycle.Tick(ctx, probeTimeout) == nil {
		if m.InContact() {
			m.missing.Store(nil)
			continue
		}
		m.missing.Store(new(m.silentVoters(ctx)))
	}
}

// silentVoters names the other voters whose quorum ports do not answer this member now.
func (m *Member) silentVoters(ctx context.Context) error {
	var errs []error
	for _, v := range m.etcd.Server.Cluster().Members() {
		if v.ID == m.etcd.Server.MemberID() || v.IsLearner || len(v.PeerURLs) == 0 {
			continue
		}
		if _, err := askMembers(ctx, v.PeerURLs[0], m.certificate); err != nil {
			errs = append(errs, fmt.Errorf("voter %s at %s does not answer: %w", v.Name, v.PeerURLs[0], err))
		}
	}
	return errors.Join(errs...)
}
