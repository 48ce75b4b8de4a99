package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEnvFiles(t *testing.T) {
	for text, want := range map[string]string{ //nolint:gosec // The passwords are examples.
		"\ufeffexport KAFKA_BOOTSTRAP_SERVERS=\"a:1\" # staging\r\n": "map[bootstrap.servers:a:1]",
		"KAFKA_BROKERS=a:1\nbootstrap.servers=b:1":                   "bootstrap.servers:b:1]",
		"KAFKA_USERNAME=app\nsasl.jaas.config=x":                     "map[KAFKA_USERNAME:app sasl.jaas.config:x]",
		"KAFKA_BROKERS=a:1\nKAFKA_BROKERS=b:1":                       "map[bootstrap.servers:b:1]",
		"KAFKA_BROKERS=a:1\nBOOTSTRAP_SERVERS=b:1":                   "both stand for bootstrap.servers",
		"KAFKA_BROKERS=${HOST}:1":                                    "refers to another variable",
		`KAFKA_SASL_PASSWORD='a\b #"c'`:                              `map[sasl.password:a\b #"c]`,
		`KAFKA_PASSWORD=a#b # note`:                                  `map[sasl.password:a#b]`,
		`KAFKA_PASSWORD="cut`:                                        "does not enclose",
		`KAFKA_SASL_JAAS_CONFIG="M username=\"u\";"`:                 `map[sasl.jaas.config:M username="u";]`,
		`sasl.password="kept"`:                                       `map[sasl.password:"kept"]`,
		`KAFKA_PASSWORD='a\user'`:                                    `map[sasl.password:a\user]`,
		"DIR=C:\\data\\\nKAFKA_BROKERS=a:1":                          "bootstrap.servers:a:1]",
		"CLIENT_ID=oauth":                                            "map[CLIENT_ID:oauth]",
	} {
		path := filepath.Join(t.TempDir(), ".env")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(Context{CommandConfig: path}.Load()); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestAnApplicationsEnvFileFromAPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprint(w, "export PORT=80\nLOG_LEVEL=\nKAFKA_BROKERS='a:1'\nKAFKA_USRNAME=app\n")
	w.Close()
	p, err := Context{CommandConfig: fmt.Sprint("/dev/fd/", r.Fd())}.Load()
	if err != nil || bootstrap(p) != "a:1" {
		t.Fatalf("got %v and %v, want the server a:1", p, err)
	}
	if got := fmt.Sprint(Target{Properties: p}.Unused(p)); !strings.HasSuffix(got, "commands: KAFKA_USRNAME") {
		t.Errorf("got %q, want a warning about KAFKA_USRNAME alone", got)
	}
}
