package etcdlog

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// The sender also stops for good after a 403, which it takes for its own removal.
func TestMessageForAnotherMemberEndsItsConnection(t *testing.T) {
	t.Parallel()
	members, configs := startThree(t)
	from := members[0].etcd.Server
	third := peerURL(configs[2].Voters[2].Address)
	// An empty message is for the member 0, which does not exist.
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, third+rafthttp.RaftPrefix, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Server-From", from.MemberID().String())
	req.Header.Set("X-Server-Version", version.Version)
	req.Header.Set("X-Etcd-Cluster-ID", from.Cluster().ID().String())
	direct := &http.Transport{}
	defer direct.CloseIdleConnections()
	resp, err := direct.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusInternalServerError || !resp.Close {
		t.Errorf("got %s, connection closed: %t; want 500 and a closed connection", resp.Status, resp.Close)
	}
}

func TestAStoppedMemberKeepsPeersFromItsClosedDatabase(t *testing.T) {
	t.Parallel()
	members, _ := startThree(t)
	closeMember(t, members[0])
	answer := httptest.NewRecorder()
	members[0].peers.Handler.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/version", http.NoBody))
	if answer.Code != http.StatusServiceUnavailable {
		t.Errorf("got status %d, want 503", answer.Code)
	}
}
