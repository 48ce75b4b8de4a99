package etcdlog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcdtransport "go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"chancery.example/chancery.git/controllerd/internal/metalog/metalogtest"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestQuorumSwitchesToTLS(t *testing.T) {
	t.Parallel()
	pki := mtlstest.Issue(t)
	members, configs := startThree(t)
	_, _, end := appendAsLeader(t, members, 0, 1)

	closeMember(t, members[0])
	hasty := configs[0]
	hasty.Identity = mtlstest.Identity(t, pki, mtls.Controller, mtls.Require)
	hasty.Logger = testLogger(t)
	if _, err := Start(hasty); !strings.Contains(fmt.Sprint(err), "cluster.ssl.mode=prefer") {
		t.Fatalf("straight to require: got %v, want advice to use prefer first", err)
	}

	for _, mode := range []mtls.Mode{mtls.Allow, mtls.Prefer, mtls.Require} {
		for i, c := range configs {
			closeMember(t, members[i])
			c.Identity = mtlstest.Identity(t, pki, mtls.Controller, mode)
			m := startMember(t, c)
			members[i] = m
			wait.For(t, fmt.Sprintf("member %d to rejoin in mode %s", c.ID, mode), func() bool {
				url := m.etcd.Server.Cluster().Member(m.etcd.Server.MemberID()).PeerURLs[0]
				return m.InContact() && strings.HasPrefix(url, tlsScheme) == c.Identity.Dials()
			})
			_, _, end = appendAsLeader(t, members, end, 1)
		}
	}
}

// refuseLoginsWithTokens does to every token what etcd 3.4 does to an expired one. The client logs in again for each watch.
func refuseLoginsWithTokens(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	_, isLogin := req.(*etcdserverpb.AuthenticateRequest)
	if isLogin && len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)) > 0 {
		return nil, errors.New("the login carries a token")
	}
	return handle(ctx, req)
}

func TestExternalWithTLSAndPassword(t *testing.T) {
	t.Parallel()
	pki := mtlstest.Issue(t)
	address := startEtcd(t, func(c *embed.Config) {
		c.ListenClientUrls[0].Scheme = "https"
		c.BcryptCost = 4
		c.ClientTLSInfo = etcdtransport.TLSInfo{CertFile: pki.Listener(), KeyFile: pki.Listener(), TrustedCAFile: pki.CA()}
		c.GRPCAdditionalServerOptions = []grpc.ServerOption{grpc.ChainUnaryInterceptor(refuseLoginsWithTokens)}
	})
	config := ExternalConfig{
		ID: 1, Endpoints: []string{"https://" + address}, Prefix: "/x", Logger: testLogger(t),
		TLS: tlsconfig.Settings{KeystoreLocation: pki.Role(mtls.Controller), TruststoreLocation: pki.CA()},
	}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	setup, err := Connect(config)
	must(setup, err)
	leads(t, setup)
	for _, name := range []string{"root", "chancery"} {
		must(setup.client.RoleAdd(t.Context(), name))
		must(setup.client.UserAdd(t.Context(), name, "right"))
		must(setup.client.UserGrantRole(t.Context(), name, name))
	}
	must(setup.client.RoleGrantPermission(t.Context(), "chancery", "/x/", "/x0", clientv3.PermissionType(clientv3.PermReadWrite)))
	must(setup.client.AuthEnable(t.Context()))
	closeExternal(t, setup)

	config.Username = "chancery"
	config.Password = "wrong"
	if _, err := Connect(config); !strings.Contains(fmt.Sprint(err), "authentication failed") {
		t.Errorf("wrong password: got %v, want a failed authentication", err)
	}
	config.Password = "right"
	e, err := Connect(config)
	must(e, err)
	defer closeExternal(t, e)
	term := claim(t, e)
	for event, err := range e.Follow(t.Context(), 0) {
		must(event, err)
		if event.Batch != nil {
			break
		}
		must(nil, term.Append(t.Context(), metalogtest.Batch(term, 0, 1)))
	}
}
