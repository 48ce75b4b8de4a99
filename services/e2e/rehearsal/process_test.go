package rehearsal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// machine is where the programs of a rehearsal run.
type machine struct {
	// data is deleted at the end, and logs is kept.
	data, logs string
}

// write creates a file below the data directory, and returns its path.
func (m machine) write(t testing.TB, name, content string) string {
	path := filepath.Join(m.data, name)
	testkit.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	testkit.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// process is a program that runs in the background, at most until the test ends.
type process struct {
	name, log string
	cmd       *exec.Cmd
	exited    chan struct{}
}

// start appends the program's output to the log of its name. If there is an onLine, that gets the standard output instead.
func (m machine) start(t testing.TB, name string, cmd *exec.Cmd, onLine func(string)) *process {
	p := &process{name: name, log: filepath.Join(m.logs, name+".log"), cmd: cmd, exited: make(chan struct{})}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	testkit.Must(t, err)
	defer log.Close()
	cmd.Stderr = log
	cmd.Stdout = log
	if onLine != nil {
		cmd.Stdout = &lineWriter{onLine: onLine}
	}
	testkit.Must(t, cmd.Start())
	go func() {
		cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(p.kill)
	return p
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.exited
}

// stop sends a signal, after which the program must exit with success.
func (p *process) stop(t testing.TB, signal syscall.Signal) {
	p.cmd.Process.Signal(signal)
	p.awaitSuccess(t)
}

func (p *process) awaitSuccess(t testing.TB) {
	await(t, p.name+" to exit", func() error {
		if p.ended() == nil {
			return errors.New("it still runs")
		}
		return nil
	})
	if !p.cmd.ProcessState.Success() {
		t.Fatal(p.ended())
	}
}

// ended says how the program has ended, and is nil while it runs.
func (p *process) ended() error {
	select {
	case <-p.exited:
		log, err := os.ReadFile(p.log)
		log = bytes.TrimSpace(log)
		lastLine := log[bytes.LastIndexByte(log, '\n')+1:]
		return errors.Join(fmt.Errorf("%s has ended with %s: %s", p.name, p.cmd.ProcessState, lastLine), err)
	default:
		return nil
	}
}

// peakBytes is the most memory that was resident so far, or 0 if the program has ended.
func (p *process) peakBytes() int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	fmt.Sscan(rest, &kib)
	return kib << 10
}

type lineWriter struct {
	onLine  func(string)
	pending []byte
}

func (w *lineWriter) Write(data []byte) (int, error) {
	w.pending = append(w.pending, data...)
	for {
		line, rest, whole := bytes.Cut(w.pending, []byte("\n"))
		if !whole {
			return len(data), nil
		}
		w.onLine(string(line))
		w.pending = rest
	}
}

// output runs a program to its end.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

func mustRun(t testing.TB, cmd *exec.Cmd) string {
	out, err := output(cmd)
	testkit.Must(t, err)
	return out
}

// compile returns the directory with the classes of a Java program in testdata.
func (m machine) compile(t testing.TB, class, classPath string) string {
	dir := filepath.Join(m.data, "classes", class)
	mustRun(t, exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none",
		"-cp", classPath, "-d", dir, filepath.Join("testdata", class+".java")))
	return dir
}

// java returns the command for a JVM that leaves the CPU to the cluster.
func java(classPath string, args ...string) *exec.Cmd {
	options := []string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmn96m", "-Xmx768m",
		"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:MetaspaceSize=256m",
		"-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8",
		"-Dlog4j2.configurationFile=../jvm/log4j2.properties", "-cp", classPath,
	}
	return exec.Command("java", append(options, args...)...)
}

// call sends an HTTP request, and returns the body of a successful response.
func call(method, url string, body []byte) ([]byte, error) {
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := (&http.Client{Timeout: wait.DefaultLimit}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return answer, err
}

// awaitHealthy waits until the program answers a URL with success.
func (p *process) awaitHealthy(t testing.TB, url string) {
	await(t, p.name+" to be ready", func() error {
		testkit.Must(t, p.ended())
		_, err := call(http.MethodGet, url, nil)
		return err
	})
}
