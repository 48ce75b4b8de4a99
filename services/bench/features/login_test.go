package features_test

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

const loginTopic = "logins"

// loginServer is a cluster in a process of its own, so that its CPU time and memory exclude the clients'.
type loginServer struct {
	*testkit.Logins
	b     *testing.B
	admin string
}

func startLoginServer(b *testing.B) loginServer {
	s := loginServer{testkit.NewLogins(b), b, testkit.FreeAddress(b)}
	s.Properties["admin.listeners"] = s.admin
	s.Properties["log.level"] = "error"
	s.Properties["connection.authentication.timeout.ms"] = "600000"
	args := []string{"all", "--data", b.TempDir()}
	for key, value := range s.Properties {
		args = append(args, "--set", key+"="+value)
	}
	cmd := exec.CommandContext(b.Context(), testkit.Binary(b), args...)
	out, err := cmd.StdoutPipe()
	s.check(err)
	s.check(cmd.Start())
	b.Cleanup(func() { cmd.Wait() })
	_, err = bufio.NewReader(out).ReadString('\n') // the ready line
	s.check(err)
	return s
}

func (s loginServer) check(err error) {
	s.b.Helper()
	if err != nil {
		s.b.Fatal(err)
	}
}

func (s loginServer) metric(name string) float64 {
	page := testkit.Metrics(s.b, s.admin)
	value, err := strconv.ParseFloat(regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(page)[1], 64)
	s.check(err)
	return value
}

func (s loginServer) client(encrypted bool, opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.SeedBrokers(s.Open))
	if encrypted {
		opts = append(opts, kgo.SeedBrokers(s.MutualTLS), kgo.DialTLSConfig(s.TLS()))
	}
	client, err := kgo.NewClient(opts...)
	s.check(err)
	s.b.Cleanup(client.Close)
	return client
}

// BenchmarkTLS produces and then fetches 1 GiB in 64 KiB batches, with and without TLS. Run it with -benchtime 1x.
func BenchmarkTLS(b *testing.B) {
	const totalBytes, recordBytes = 1 << 30, 16_000
	for _, encrypted := range []bool{false, true} {
		b.Run("tls="+strconv.FormatBool(encrypted), func(b *testing.B) {
			s := startLoginServer(b)
			client := s.client(encrypted, kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1000))
			_, err := kadm.NewClient(client).CreateTopic(b.Context(), 4, 1, nil, loginTopic)
			s.check(err)
			measure := func(name string, work func()) {
				cpu := s.metric("process_cpu_seconds_total")
				began := time.Now()
				work()
				b.ReportMetric(totalBytes/1e6/time.Since(began).Seconds(), name+"-MB/s")
				b.ReportMetric(s.metric("process_cpu_seconds_total")-cpu, name+"-server-CPU-s/GiB")
			}
			measure("produce", func() {
				value := make([]byte, recordBytes)
				results := kgo.AbortingFirstErrPromise(client)
				for range totalBytes / recordBytes {
					client.Produce(b.Context(), &kgo.Record{Topic: loginTopic, Value: value}, results.Promise())
				}
				s.check(results.Err())
			})
			measure("fetch", func() {
				consumer := s.client(encrypted, kgo.ConsumeTopics(loginTopic))
				for n := 0; n < totalBytes/recordBytes; {
					fetches := consumer.PollFetches(b.Context())
					s.check(fetches.Err())
					n += fetches.NumRecords()
				}
			})
		})
	}
}

// BenchmarkWaitingConnections reports the server's memory for each of 10,000 connections that are idle or never finish their
// login, and the latency of another client beside them. Run it with -benchtime 1x.
func BenchmarkWaitingConnections(b *testing.B) {
	const connections = 10_000
	request := func(bytes int) []byte {
		return kmsg.NewRequestFormatter(kmsg.FormatterClientID("c")).AppendRequest(nil, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: make([]byte, bytes)}, 1)
	}
	for _, c := range []struct {
		name                string
		handshake, loggedIn bool
		send                []byte
	}{
		{"idle-TLS", true, true, request(0)},
		{"idle-TLS-after-64KiB", true, true, request(64 << 10)},
		{"silent", false, false, nil},
		{"unfinished-handshake", false, false, []byte{22, 3, 1, 0x40, 0, 1}},
		{"unfinished-512KiB-frame", true, false, append([]byte{0, 8, 0, 0}, make([]byte, 24<<10)...)},
	} {
		b.Run(c.name, func(b *testing.B) {
			s := startLoginServer(b)
			address := s.SASL
			config := s.TLS()
			config.ServerName = "localhost"
			config.DynamicRecordSizingDisabled = true
			if c.loggedIn {
				address = s.MutualTLS
			}
			live, resident := s.memory()
			for range connections {
				conn, err := net.Dial("tcp", address)
				s.check(err)
				defer conn.Close()
				if c.handshake {
					conn = tls.Client(conn, config)
				}
				_, err = conn.Write(c.send)
				if err == nil && c.loggedIn {
					_, err = conn.Read(make([]byte, 1024))
				}
				s.check(err)
			}
			other := s.client(true)
			latencies := make([]time.Duration, 1000)
			for i := range latencies {
				began := time.Now()
				s.check(other.Ping(b.Context()))
				latencies[i] = time.Since(began)
			}
			slices.Sort(latencies)
			liveAfter, residentAfter := s.memory()
			b.ReportMetric((liveAfter-live)/connections/1024, "live-KiB/conn")
			b.ReportMetric((residentAfter-resident)/connections/1024, "resident-KiB/conn")
			b.ReportMetric(latencies[989].Seconds()*1000, "other-p99-ms")
		})
	}
}

// memory returns the bytes of heap and stacks after a garbage collection, and the resident set.
func (s loginServer) memory() (live, resident float64) {
	resp, err := http.Get("http://" + s.admin + "/debug/pprof/heap?gc=1")
	s.check(err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		s.b.Fatalf("heap profile: got %s, want 200", resp.Status)
	}
	return s.metric("go_memstats_heap_alloc_bytes") + s.metric("go_memstats_stack_inuse_bytes"), s.metric("process_resident_memory_bytes")
}
