package etcdlog

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"chancery.example/chancery.git/services/access/tlsconfig"
)

// dial returns the client for the log and, if there is a user, the one through which that client logs in again. Its own logins
// would carry its last token, and etcd 3.4 refuses every request with an expired one.
func (c ExternalConfig) dial() (client, login *clientv3.Client, err error) {
	tlsConfig, err := c.tlsConfig()
	if err != nil {
		return nil, nil, err
	}
	client, err = c.newClient(tlsConfig, c.Username, c.Password)
	if err != nil || c.Username == "" {
		return client, nil, err
	}
	login, err = c.newClient(tlsConfig, "", "")
	if err != nil {
		_ = client.Close() // The first error is the one to report.
		return nil, nil, err
	}
	client.Auth = login.Auth
	return client, login, nil
}

func (c ExternalConfig) newClient(tlsConfig *tls.Config, username, password string) (*clientv3.Client, error) {
	client, err := clientv3.New(clientv3.Config{
		TLS:                  tlsConfig,
		Username:             username,
		Password:             password,
		Endpoints:            c.Endpoints,
		DialOptions:          []grpc.DialOption{grpc.WithNoProxy(), grpc.WithChainUnaryInterceptor(skipLeaderless)},
		DialTimeout:          dialTimeout,
		DialKeepAliveTime:    silenceLimit,
		DialKeepAliveTimeout: silenceLimit,
		Logger:               newZapLogger(c.Logger, new(atomic.Bool), func(error) {}).WithOptions(zap.IncreaseLevel(zap.ErrorLevel)),
	})
	if err != nil {
		return nil, fmt.Errorf("connect to etcd at %s: %w", strings.Join(c.Endpoints, ","), err)
	}
	return client, nil
}

// tlsConfig returns nil if no store is configured.
func (c ExternalConfig) tlsConfig() (*tls.Config, error) {
	if c.TLS == (tlsconfig.Settings{}) {
		return nil, nil
	}
	for _, endpoint := range c.Endpoints {
		if strings.HasPrefix(endpoint, "http://") {
			return nil, fmt.Errorf("controller.etcd.endpoints: %s would ignore the TLS settings; expected https://", endpoint)
		}
	}
	store, err := tlsconfig.Open(c.TLS)
	if err != nil {
		return nil, fmt.Errorf("controller.etcd.%w", err) // The error starts with the rest of the key.
	}
	store.LogSkipped(c.Logger)
	return &tls.Config{
		RootCAs: store.Roots(),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			store.Reload(c.Logger)
			return cmp.Or(store.Certificate(), &tls.Certificate{}), nil
		},
	}, nil
}

// skipLeaderless makes a member that is cut off from its cluster refuse a call before it starts, and retries: the client sends
// each call to the next endpoint.
func skipLeaderless(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) (err error) {
	const attempts = 10
	for range attempts {
		err = invoke(clientv3.WithRequireLeader(ctx), method, req, reply, cc, opts...)
		if !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
			break
		}
	}
	return err
}
