package app_test

import (
	"bytes"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/operations/playground"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit"
)

// secured is a secure playground, seen by holders of its certificates.
type secured struct {
	*testkit.Playground
	pki certs.Dir
}

func TestSecurePlaygroundPorts(t *testing.T) {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Secure: true})
	s := secured{p, playground.Certificates(p.Dir())}
	t.Run("connections", s.testConnections)
	t.Run("calls", s.testCalls)
	t.Run("streams", s.testStreams)
	t.Run("files", s.testFiles)
}

func (s secured) dial(t *testing.T, as mtls.Role, name string) transport.Conn {
	t.Helper()
	p := s.Process(name)
	dialer := transport.NewDialer(transport.Options{Identity: mtlstest.Identity(t, s.pki, as, mtls.Require)}, nil)
	conn, err := dialer.To(mtls.Role(p.Service)).Dial(p.Addresses["grpc"])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func (s secured) get(t *testing.T, as mtls.Role, url string) error {
	scheme := "http://"
	client := &http.Transport{DisableKeepAlives: true}
	if as != "" {
		scheme = "https://"
		client.TLSClientConfig = mtlstest.Identity(t, s.pki, as, mtls.Require).ClientConfig(mtls.Services()...)
	}
	resp, err := (&http.Client{Transport: client}).Get(scheme + url)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

func (s secured) testConnections(t *testing.T) {
	for _, p := range s.Processes() {
		for _, role := range append(mtls.Roles(), "") {
			check := func(port string, err error, admitted ...mtls.Role) {
				if want := slices.Contains(admitted, role); (err == nil) != want {
					t.Errorf("%s port of %s as %q: got error %v, want admitted: %t", port, p.Name, role, err, want)
				}
			}
			check("admin", s.get(t, role, p.Addresses["admin"]+"/debug/pprof/cmdline"), mtls.Admin)
			if address, ok := p.Addresses["quorum"]; ok {
				check("quorum", s.get(t, role, address+"/members"), mtls.Controller)
			}
			if _, ok := p.Addresses["grpc"]; ok {
				_, err := healthv1.NewHealthClient(s.dial(t, role, p.Name)).Check(t.Context(), &healthv1.HealthCheckRequest{})
				check("gRPC", err, mtls.Services()...)
			}
		}
	}
}

func (s secured) testCalls(t *testing.T) {
	// The bodies are empty: an admitted call fails later, with another error.
	trusted := func(key kmsg.Key) *commonv1.Envelope { return &commonv1.Envelope{ApiKey: int32(key), Trusted: true} }
	const handle = controllerv1.Controller_Handle_FullMethodName
	for _, c := range []struct {
		process, method string
		request         proto.Message
		admitted        []mtls.Role
	}{
		{"controller-1", handle, trusted(kmsg.BrokerRegistration), []mtls.Role{mtls.Storage, mtls.Controller}},
		{"controller-1", handle, trusted(kmsg.ControllerRegistration), []mtls.Role{mtls.Controller}},
		{"controller-1", handle, trusted(kmsg.CreateACLs), []mtls.Role{mtls.Gateway, mtls.Mirroring, mtls.Controller}},
		{"controller-1", controllerv1.Controller_JoinQuorum_FullMethodName, &emptypb.Empty{}, []mtls.Role{mtls.Controller}},
		{"controller-1", controllerv1.Controller_RegisterService_FullMethodName,
			&controllerv1.RegisterServiceRequest{Kind: controllerv1.ServiceKind_SERVICE_KIND_COORDINATOR},
			[]mtls.Role{mtls.Coordinator, mtls.Controller}}, // A standby relays it.
		{"coordinator-1", coordinatorv1.Coordinator_Handle_FullMethodName,
			&coordinatorv1.HandleRequest{Envelope: trusted(kmsg.OffsetCommit)}, []mtls.Role{mtls.Gateway, mtls.Tiering, mtls.Mirroring}},
		{"storage-1", storagev1.Storage_UpdateTier_FullMethodName, &emptypb.Empty{}, []mtls.Role{mtls.Tiering}},
		{"tiering-1", tieringv1.Tiering_Read_FullMethodName, &emptypb.Empty{}, []mtls.Role{mtls.Gateway, mtls.Storage, mtls.Tiering, mtls.Mirroring}},
		{"controller-1", controllerv1.Controller_Backup_FullMethodName, &emptypb.Empty{}, []mtls.Role{mtls.Tiering, mtls.Controller}},
	} {
		for _, role := range mtls.Services() {
			plain := s.dial(t, role, c.process)
			for how, conn := range map[string]transport.Conn{"plain": plain, "carried": transport.Multiplexed(plain)} {
				err := conn.Invoke(t.Context(), c.method, c.request, &emptypb.Empty{})
				if want := slices.Contains(c.admitted, role); (errcode.Of(err) != errcode.ClusterAuthorizationFailed) != want {
					t.Errorf("%s call of %s {%v} as %s: got error %v, want admitted: %t", how, c.method, c.request, role, err, want)
				}
			}
		}
	}
}

func (s secured) testStreams(t *testing.T) {
	appends, err := storagev1.NewStorageClient(s.dial(t, mtls.Controller, "storage-1")).Append(t.Context())
	if err == nil {
		_, err = appends.Recv()
	}
	if errcode.Of(err) != errcode.ClusterAuthorizationFailed {
		t.Errorf("Append as a controller: got %v, want CLUSTER_AUTHORIZATION_FAILED", err)
	}
	for _, c := range []struct {
		role        mtls.Role
		kind        controllerv1.ServiceKind
		code        errcode.Code
		credentials bool
	}{
		{mtls.Gateway, controllerv1.ServiceKind_SERVICE_KIND_GATEWAY, errcode.None, true},
		{mtls.Tiering, controllerv1.ServiceKind_SERVICE_KIND_TIERING, errcode.None, false},
		{mtls.Tiering, controllerv1.ServiceKind_SERVICE_KIND_GATEWAY, errcode.ClusterAuthorizationFailed, false},
	} {
		stream, err := controllerv1.NewControllerClient(s.dial(t, c.role, "controller-1")).FollowMetadata(t.Context())
		if err == nil {
			err = stream.Send(&controllerv1.FollowMetadataRequest{Kind: c.kind, Id: 99})
		}
		var log []byte
		for m := new(controllerv1.FollowMetadataResponse); err == nil && m.GetHeartbeat() == nil; m, err = stream.Recv() {
			log, _ = proto.MarshalOptions{}.MarshalAppend(log, m)
		}
		if got := bytes.Contains(log, []byte(playground.PlainUser)); errcode.Of(err) != c.code || got != c.credentials {
			t.Errorf("%s follows as %s: got error %v, credentials %t; want %s, %t", c.role, c.kind, err, got, c.code.Name(), c.credentials)
		}
	}
}

func (s secured) testFiles(t *testing.T) {
	secret := [][]byte{[]byte(playground.PlainUser), []byte("PRIVATE KEY"), []byte(testkit.LoginFor(s.Bootstrap).Password)}
	filepath.Walk(s.Dir(), func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && info.Mode().Perm() != 0o600 {
			data, _ := os.ReadFile(path) //nolint:gosec // The test owns the directory.
			if slices.ContainsFunc(secret, func(s []byte) bool { return bytes.Contains(data, s) }) {
				t.Errorf("%s holds a secret and has mode %v, want 0600", path, info.Mode())
			}
		}
		return nil
	})
}
