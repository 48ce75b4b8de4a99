package deploy

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeSSH runs commands on this machine, behind a profile that prints half lines. A file stands for the socket of a shared connection.
const fakeSSH = `#!/bin/sh
for word; do
	case $word in
	ControlPath=*) socket=${word#*=} ;;
	check | exit) exit 255 ;;
	esac
done
[ -e "$socket" ] || { : >"$socket"; echo login >>"$(dirname "$0")/logins"; }
printf 'Welcome'; printf 'sudo: chatter' >&2
exec sh -c "$word"
`

// localRemote returns the number of its logins too.
func localRemote(t *testing.T) (*remote, func() int) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("the machines need bash")
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"ssh": fakeSSH, "sudo": "#!/bin/sh\nshift; exec \"$@\"\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil { //nolint:gosec // It is a program.
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	logins, err := newLogins("")
	if err != nil {
		t.Fatal(err)
	}
	r := &remote{logins: logins}
	t.Cleanup(r.close)
	return r, func() int {
		text, _ := os.ReadFile(filepath.Join(dir, "logins"))
		return strings.Count(string(text), "\n")
	}
}

func TestEveryLoginShellReadsTheCommandAlike(t *testing.T) {
	if quoted := strings.Split(startShell, "'"); len(quoted) != 3 || strings.ContainsAny(startShell, "\n!\\") {
		t.Errorf("csh or fish would change %s", startShell)
	}
}

func TestAScriptGetsItsInputAndNoneOfTheProfilesWords(t *testing.T) {
	r, _ := localRemote(t)
	var output strings.Builder
	err := r.run(t.Context(), "m1", []string{"exec"}, strings.NewReader("a secret\n"), &output, "cat")
	if err != nil || output.String() != "a secret\n" {
		t.Errorf("got %q and %v, want the input", &output, err)
	}
	err = r.run(t.Context(), "m1", []string{"exec"}, nil, io.Discard, "sh", "-c", "echo \"it's wrong\" >&2; exit 1")
	if err == nil || err.Error() != "it's wrong" {
		t.Errorf("got %v, want the script's words", err)
	}
}

func TestConnectionsShareLoginsAndTellARefusal(t *testing.T) {
	r, logins := localRemote(t)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for range sessionsPerLogin + 1 {
		near, dialErr := r.dial(t.Context(), "m1", l.Addr().String())
		if dialErr != nil {
			t.Fatal(dialErr)
		}
		defer near.Close()
		far, acceptErr := l.Accept()
		if acceptErr != nil {
			t.Fatal(acceptErr)
		}
		defer far.Close()
		go func() { _, _ = io.CopyN(far, far, 4) }()
		got := []byte("ping")
		_, writeErr := near.Write(got)
		if _, err := io.ReadFull(near, got); errors.Join(writeErr, err) != nil || string(got) != "ping" {
			t.Fatalf("got %q, %v and %v, want the echo", got, writeErr, err)
		}
	}
	if got := logins(); got != 2 {
		t.Errorf("got %d logins, want 2", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.dial(t.Context(), "m1", l.Addr().String()); !errors.Is(err, errRefused) {
		t.Errorf("a closed port gives %v, want a refusal", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = r.dial(ended, "m1", l.Addr().String())
	if _, isUnseen := errors.AsType[unseen](err); !isUnseen {
		t.Errorf("a port that was not tried gives %v, want it to be unknown", err)
	}
}
