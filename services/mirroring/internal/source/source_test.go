package source

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func writeFile(t *testing.T, dir, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "c.properties"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestErrorsDoNotQuoteTheFile(t *testing.T) {
	const login = "security.protocol=SASL_PLAINTEXT\n"
	for _, content := range []string{
		"", "hunter2", "security.protocol=hunter2", `hunter2=\uZZ`, "a=${env:hunter2}", login + "sasl.mechanism=hunter2",
		login + "sasl.mechanism=PLAIN\nsasl.jaas.config=hunter2 \"", "security.protocol=SSL\nssl.ca.location=hunter2",
		"security.protocol=SSL\nssl.keystore.location=hunter2",
	} {
		dir := t.TempDir()
		writeFile(t, dir, content)
		_, err := Open(dir, &mirror.Link{Source: []string{"127.0.0.1:1"}, Credentials: "c"})
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "c.properties") {
			t.Errorf("%q: got %v, want an error that only names the file", content, err)
		}
	}
}

func TestUnusedCredentials(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir, "security.protocol=SSL\nssl.ca.pem=x\nsasl.password=hunter2\nbootstrap.servers=a:1")
	const want = "bootstrap.servers, sasl.password (security.protocol has no SASL)"
	if got := strings.Join(UnusedCredentials(dir, &mirror.Link{Credentials: "c"}), ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCredentialsNeedAFileInTheDirectory(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir, "security.protocol=PLAINTEXT")
	for _, c := range [][3]string{{"", "c", "mirroring.credentials.dir"}, {dir, "d", "no file"}, {filepath.Join(dir, "sub"), "../c", "without slashes"}} {
		if _, err := Open(c[0], &mirror.Link{Credentials: c[1]}); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: got %v", c, err)
		}
	}
}

// server answers the requests of a login and Metadata, and closes a connection on DescribeGroups.
type server struct {
	address          string
	clusterID, login atomic.Value
	starting         atomic.Bool
	// dropped is signalled when the client has closed its end of that connection too.
	dropped chan struct{}
}

func startServer(t *testing.T) *server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &server{address: listener.Addr().String(), dropped: make(chan struct{}, 1)}
	s.clusterID.Store("first")
	var running sync.WaitGroup
	t.Cleanup(func() { listener.Close(); running.Wait() })
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { s.serve(conn) })
		}
	})
	return s
}

func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		frame := make([]byte, size)
		io.ReadFull(conn, frame)
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		resp := req.ResponseKind()
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			for key, version := range map[kmsg.Key]int16{kmsg.ApiVersions: 3, kmsg.Metadata: 7, kmsg.SASLHandshake: 1, kmsg.SASLAuthenticate: 1, kmsg.DescribeGroups: 0} {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MaxVersion: version})
			}
		case *kmsg.SASLAuthenticateResponse:
			s.login.Store(string(frame))
		case *kmsg.MetadataResponse:
			resp.ClusterID = new(s.clusterID.Load().(string))
			if !s.starting.Load() {
				resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(conn.LocalAddr().(*net.TCPAddr).Port)}}
			}
		case *kmsg.DescribeGroupsResponse:
			conn.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, conn)
			s.dropped <- struct{}{}
			return
		}
		body := resp.AppendTo(frame[4:8:8])
		conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
}

func TestABrokerWithoutMetadataIsNotBelieved(t *testing.T) {
	s := startServer(t)
	link := &mirror.Link{Source: []string{s.address}}
	client, err := Open("", link)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, starting := range []bool{true, false} {
		s.starting.Store(starting)
		if _, err := Metadata(t.Context(), client, link, MetadataRequest("orders")); (err != nil) != starting {
			t.Errorf("starting is %v, and the error is %v", starting, err)
		}
	}
}

func TestEachConnectionRereadsTheFileAndChecksTheCluster(t *testing.T) {
	const login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password="
	s := startServer(t)
	dir := t.TempDir()
	writeFile(t, dir, login+"one")
	b, err := OpenBroker(dir, &mirror.Link{Source: []string{s.address}, Credentials: "c", SourceClusterID: "first"}, s.address)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	reconnect := func() error {
		b.Request(t.Context(), kmsg.NewPtrDescribeGroupsRequest())
		<-s.dropped // The client reports the failure before it gives the connection up.
		_, err := b.Request(t.Context(), kmsg.NewPtrApiVersionsRequest())
		return err
	}
	for _, password := range []string{"one", "two"} {
		writeFile(t, dir, login+password)
		if err := reconnect(); err != nil || !strings.HasSuffix(s.login.Load().(string), "\x00u\x00"+password) {
			t.Errorf("got the login %q (%v), want the password %s", s.login.Load(), err, password)
		}
	}
	s.clusterID.Store("second")
	if err := reconnect(); !errors.Is(err, ErrOtherCluster) {
		t.Errorf("got %v, want %v", err, ErrOtherCluster)
	}
	writeFile(t, dir, "security.protocol=PLAINTEXT")
	if err := reconnect(); !errors.Is(err, ErrReopen) {
		t.Errorf("got %v, want %v", err, ErrReopen)
	}
}

func TestOwnersAreSpreadAndMoveOnlyToANewInstance(t *testing.T) {
	owned := map[int32]int{}
	for n := range int32(3000) {
		id := uuid.UUID{byte(n % 5)}
		before := Instances{1, 2}.PartitionOwner(id, n/5)
		after := Instances{1, 2, 3}.PartitionOwner(id, n/5)
		owned[after]++
		if after != before && after != 3 {
			t.Fatalf("partition %d moves from %d to %d", n, before, after)
		}
	}
	if min(owned[1], owned[2], owned[3]) < 900 || Instances(nil).LinkOwner("l") != NoOwner {
		t.Errorf("got the shares %v, want about 1000 each, and no owner without instances", owned)
	}
}
