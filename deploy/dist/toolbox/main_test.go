package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMain makes the test binary the toolbox when it is called by a command's name.
func TestMain(m *testing.M) {
	if commands()[filepath.Base(os.Args[0])] != nil {
		main()
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestScripts has a chancery that prints its arguments, and fails for the server "down".
func TestScripts(t *testing.T) {
	dir := t.TempDir()
	self, err := os.Executable()
	must(t, err)
	for name := range commands() {
		must(t, os.Symlink(self, filepath.Join(dir, name)))
	}
	must(t, os.WriteFile(dir+"/chancery", []byte("#!"+dir+"/sh\n"+`echo "$@"; [[ $* != *down* ]]`), 0o755)) //nolint:gosec // It is a program.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	for _, c := range []struct {
		script, want string
		status       int
	}{
		{`sh -ec 'echo $0 $1; false; echo on' a b`, "a b\n", 1},
		{`echo 'exit 3' | env bash`, "", 3},
		{`curl x`, "this image has chancery", 127},
		{`sleep 0.001 && sleep 0s`, "", 0},
		{`echo 'a b' | cut -d' ' -f2`, "b\n", 0},
		{`printf 'a\nb\nc\n' >f; sed -i /b/d f; cat f`, "a\nc\n", 0},
		{`sed -i s/a/b/ f`, "supports only", 2},
		{`echo '(ID: 1' | grep -i 'x\|(id'`, "(ID: 1\n", 0},
		{`echo orders2 | grep -qw orders`, "", 1},
		{`echo a.b | grep -vFx a.b`, "", 1},
		{`grep -r a`, "supports only", 2},
		{`nc -vz -w 5 127.0.0.1 $PORT && </dev/tcp/127.0.0.1/$PORT`, "connected", 0},
		{`nc -z 127.0.0.1 99999 || exit -1`, "invalid port", 255},
		{`echo >/dev/tcp/127.0.0.1/99999 || exit 7`, "invalid port", 7},
		{`nc -zw`, "supports only", 2},
		{`kafka-topics --bootstrap-server down --list`, "topics list --output=name --internal=true --bootstrap-server=down\n", 1},
		{`kafka-topics --create --topic=t --config a=1 --config b=2`, "topics create t --if-not-exists=false --config=a=1 --config=b=2\n", 0},
		{`kafka-topics --list --delete`, "supports only", 2},
		{`kafka-broker-api-versions --bootstrap-server=up`, "up answers", 0},
		{`kafka-broker-api-versions --bootstrap-server=down`, "", 1},
		{`launch down`, "all --container down\n", 1},
		{`launch down | grep RUNNING`, "", 1},
	} {
		cmd := exec.Command(dir+"/sh", "-c", c.script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir, fmt.Sprint("PORT=", l.Addr().(*net.TCPAddr).Port)}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != c.status || !strings.Contains(string(out), c.want) || c.want == "" && len(out) > 0 {
			t.Errorf("%s: got %q, %v; want %q and the status %d", c.script, out, err, c.want, c.status)
		}
	}
}
