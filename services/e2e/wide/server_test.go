package wide

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	mib = 1 << 20
	// limitBytes is what one request may cost.
	limitBytes = 128 * mib
	timeout    = 2 * time.Minute
)

// server is `chancery all` with the settings that it gives itself under a memory limit of 1 GiB, and with two tenants.
type server struct {
	t                                         *testing.T
	admin, operator, controller, acme, globex string
	log                                       string
	web                                       *http.Client
	process                                   *os.Process
}

func start(t *testing.T, settings ...string) *server {
	dir := t.TempDir()
	s := &server{t: t, log: filepath.Join(dir, "log"), web: &http.Client{Timeout: timeout}}
	for _, address := range []*string{&s.admin, &s.operator, &s.controller, &s.acme, &s.globex} {
		*address = testkit.FreeAddress(t)
	}
	args := []string{"all", "--data", filepath.Join(dir, "data"), "--kafka-listen", s.operator}
	for _, setting := range append([]string{
		"admin.listeners=" + s.admin, "console.listeners=", "tenant.listener.names=ACME,GLOBEX", "controller.listener.names=CONTROLLER",
		fmt.Sprintf("listeners=PLAINTEXT://%s,ACME://%s,GLOBEX://%s,CONTROLLER://%s", s.operator, s.acme, s.globex, s.controller),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
		"authorizer.audit=none", "delegation.token.secret.key=key", "auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4", "share.coordinator.state.topic.num.partitions=4",
		"otlp.endpoint=" + testkit.StartCollector(t).URL, fmt.Sprint("queued.max.request.bytes=", 256*mib),
	}, settings...) {
		args = append(args, "--set", setting)
	}
	log, err := os.Create(s.log)
	s.ok(err)
	cmd := exec.Command(testkit.Binary(t), args...)
	// With little garbage, the heap shows what requests hold.
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = append(os.Environ(), "GOMEMLIMIT=900MiB", "GOGC=50")
	s.ok(cmd.Start())
	s.process = cmd.Process
	t.Cleanup(func() {
		s.web.CloseIdleConnections()
		cmd.Process.Kill()
		cmd.Wait()
		log.Close()
		if t.Failed() {
			text := s.logged()
			t.Log(text[max(0, len(text)-3000):])
		}
	})
	wait.Until(t, "readiness", func() error { _, err := s.call("GET", "/readyz"); return err })
	s.changeTenant("acme/create?listeners=ACME")
	s.changeTenant("globex/create?listeners=GLOBEX")
	return s
}

func (s *server) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *server) logged() string {
	text, _ := os.ReadFile(s.log)
	return string(text)
}

func (s *server) call(method, path string) (string, error) {
	req, _ := http.NewRequest(method, "http://"+s.admin+path, nil)
	resp, err := s.web.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", path, resp.StatusCode, body)
	}
	return string(body), err
}

func (s *server) changeTenant(change string) {
	_, err := s.call("POST", "/tenants/"+change)
	s.ok(err)
}

// use is what the process holds.
type use struct{ heapBytes, residentBytes, goroutines int64 }

func (s *server) use() (use, error) {
	text, err := s.call("GET", "/metrics")
	value := func(name string) int64 {
		_, rest, _ := strings.Cut(text, "\n"+name)
		line, _, _ := strings.Cut(rest, "\n")
		n, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		return int64(n)
	}
	u := use{value("go_memstats_alloc_bytes "), value("process_resident_memory_bytes"), value("go_goroutines")}
	if err == nil && (u.heapBytes == 0 || u.goroutines == 0) {
		err = fmt.Errorf("the metrics have %+v, want a heap and goroutines", u)
	}
	return u, err
}

// watch runs work while another tenant uses every service, and returns the peaks and that tenant's longest wait.
func (s *server) watch(other *conn, work func()) (peak use, longest time.Duration) {
	s.t.Helper()
	done := make(chan struct{})
	var watchers sync.WaitGroup
	repeat := func(step func() error) {
		watchers.Go(func() {
			for tick := time.Tick(50 * time.Millisecond); ; {
				if err := step(); err != nil {
					s.t.Error(err)
					return
				}
				select {
				case <-done:
					return
				case <-tick:
				}
			}
		})
	}
	repeat(func() error {
		u, err := s.use()
		if u.residentBytes > maxResidentBytes {
			s.process.Kill() // as the kernel would, and to spare the machine
		}
		peak = use{max(peak.heapBytes, u.heapBytes), max(peak.residentBytes, u.residentBytes), max(peak.goroutines, u.goroutines)}
		return err
	})
	repeat(func() error {
		for _, q := range []kmsg.Request{
			build(kmsg.Metadata), build(kmsg.ListOffsets), build(kmsg.OffsetFetch), build(kmsg.DescribeTransactions), build(kmsg.ListPartitionReassignments),
		} {
			began := time.Now()
			if resp, err := other.try(q); err != nil || errorIn(resp) != errcode.None {
				return fmt.Errorf("the other tenant's %s: got %s, want it served", kmsg.NameForKey(q.Key()), fmt.Sprint(errorIn(resp), " and ", err))
			}
			longest = max(longest, time.Since(began))
		}
		return nil
	})
	func() {
		defer watchers.Wait()
		defer close(done)
		work()
	}()
	return peak, longest
}

// conn is a client that sends requests in the version that they name.
type conn struct {
	net.Conn
	s  *server
	in *bufio.Reader
}

func (s *server) dial(address string) *conn {
	nc, err := net.Dial("tcp", address)
	s.ok(err)
	s.t.Cleanup(func() { nc.Close() })
	return &conn{nc, s, bufio.NewReader(nc)}
}

func frame(q kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, q, 1)
}

func (c *conn) try(q kmsg.Request) (kmsg.Response, error) {
	c.SetDeadline(time.Now().Add(timeout))
	if _, err := c.Write(frame(q)); err != nil {
		return nil, err
	}
	return c.receive(q)
}

func (c *conn) receive(q kmsg.Request) (kmsg.Response, error) {
	var size int32
	if err := binary.Read(c.in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return nil, err
	}
	body = body[4:]
	if api.Lookup(q.Key()).FlexibleResponseHeader(q.GetVersion()) {
		body = body[1:]
	}
	resp := q.ResponseKind()
	return resp, resp.ReadFrom(body)
}

// outcome returns the first error in the response, once the coordinators are ready.
func (c *conn) outcome(q kmsg.Request) (resp kmsg.Response, code errcode.Code) {
	c.s.t.Helper()
	wait.For(c.s.t, "a coordinator", func() bool {
		var err error
		resp, err = c.try(q)
		c.s.ok(err)
		code = errorIn(resp)
		return !strings.Contains(code.Name(), "COORDINATOR")
	})
	return resp, code
}

func (c *conn) must(q kmsg.Request) kmsg.Response {
	c.s.t.Helper()
	resp, code := c.outcome(q)
	if code != errcode.None {
		c.s.t.Fatalf("%s: got %s, want no error", kmsg.NameForKey(q.Key()), code.Name())
	}
	return resp
}

// errorIn returns the first error code anywhere in a response.
func errorIn(resp kmsg.Response) errcode.Code {
	var find func(v reflect.Value) int64
	find = func(v reflect.Value) (code int64) {
		v = reflect.Indirect(v)
		switch v.Kind() {
		case reflect.Slice:
			for i := 0; code == 0 && v.Type().Elem().Kind() == reflect.Struct && i < v.Len(); i++ {
				code = find(v.Index(i))
			}
		case reflect.Struct:
			for i := 0; code == 0 && i < v.NumField(); i++ {
				code = find(v.Field(i))
				if v.Field(i).Kind() == reflect.Int16 && strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") {
					code = v.Field(i).Int()
				}
			}
		default:
		}
		return code
	}
	return errcode.Code(find(reflect.ValueOf(resp)))
}

// populate gives a client the topic, groups and transaction that generated requests name, and returns the topic's id. All are
// large enough for a request that names them many times to be a danger.
func (c *conn) populate(partitions int32) [16]byte {
	created := c.must(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1},
	}})
	commit := &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic}}}
	for p := range partitions {
		commit.Topics[0].Partitions = append(commit.Topics[0].Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: p, Metadata: new(strings.Repeat("m", 4000))})
	}
	c.must(commit)
	// A member that takes longer than its rebalance timeout to sync is removed.
	join := &kmsg.JoinGroupRequest{Version: 3, Group: group, SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 1_800_000, ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test", Metadata: make([]byte, 200<<10)}}}
	joined := c.must(join).(*kmsg.JoinGroupResponse)
	c.must(&kmsg.SyncGroupRequest{Version: 3, Group: group, MemberID: joined.MemberID, Generation: joined.Generation})
	c.must(initProducer(transaction))
	return created.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
}

func initProducer(id string) kmsg.Request {
	return &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
}
