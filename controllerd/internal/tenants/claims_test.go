package tenants

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// world is a metadata log.
type world struct{ loader *metadata.Loader }

func (w *world) apply(records ...metarecord.Record) error {
	err := w.loader.Add(w.loader.NextOffset(), 1, records)
	w.loader.Take()
	return err
}

// tryTenants runs commands such as "alter acme principals=", and returns the first error.
func (w *world) tryTenants(commands ...string) error {
	for _, command := range commands {
		words := strings.Fields(command)
		changes := map[string]string{}
		for _, word := range words[2:] {
			key, value, _ := strings.Cut(word, "=")
			changes[key] = value
		}
		at := Rules{
			Image: w.loader.Image(), Node: configdef.NewNode(nil), IntN: rand.IntN, NewID: uuid.Random,
		}
		records, err := at.Records(words[1], tenant.Action(words[0]), changes)
		if err == nil {
			err = w.apply(records...)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
	}
	return nil
}

func withClaims(t *testing.T, commands ...string) *world {
	w := &world{metadata.NewLoader(metadata.Empty("c"))}
	err := w.tryTenants(append([]string{
		"create acme listeners=ACME server.names=acme.test principals=User:alice;User:bob",
		"create globex listeners=GLOBEX server.names=globex.test",
		"create initech principals=User:carol",
	}, commands...)...)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// entered returns the tenant that a client enters, "operator", or nothing if it is refused.
func (w *world) entered(listener, serverName, user string) string {
	switch t, err := metadata.ChooseTenant(w.loader.Image(), listener, serverName, user); {
	case err != nil, (t == nil) != (listener == "OPERATOR"): // The other listeners are for tenants.
		return ""
	case t == nil:
		return "operator"
	default:
		return t.Name
	}
}

// A client can send any server name, so this returns where each user gets by each listener.
func (w *world) entries() map[string]bool {
	all := map[string]bool{}
	for _, listener := range []string{"OPERATOR", "SHARED", "ACME", "GLOBEX"} {
		for _, serverName := range []string{"", "acme.test", "globex.test"} {
			for _, user := range []string{"User:alice", "User:bob", "User:carol", "User:dave", "User:ANONYMOUS"} {
				if into := w.entered(listener, serverName, user); into != "" && user == "User:ANONYMOUS" {
					all[user+" on "+listener+" enters "+into] = true
				} else if into != "" {
					all[user+" enters "+into] = true
				}
			}
		}
	}
	return all
}

func TestTakingSomethingFromATenantAdmitsNobody(t *testing.T) {
	removals := []string{
		"alter acme principals=User:bob", "alter acme principals=", "alter acme listeners=", "alter acme server.names=", "delete acme",
		"alter globex listeners=", "alter globex server.names=", "delete globex", "alter initech principals=", "delete initech",
	}
	for i, first := range removals {
		for _, second := range removals[i:] {
			w := withClaims(t)
			for _, removal := range []string{first, second} {
				before := w.entries()
				if err := w.tryTenants(removal); err != nil && first != second {
					t.Fatal(err)
				}
				for entry := range w.entries() {
					if !before[entry] {
						t.Errorf("%s, then %s: after %q, %s", first, second, removal, entry)
					}
				}
			}
		}
	}
}

func TestWhatAdmitsAClientAgain(t *testing.T) {
	for _, c := range []struct{ commands, listener, serverName, user, want string }{
		{"delete acme", "GLOBEX", "", "User:dave", "globex"},
		{"delete acme, release acme principals=User:alice", "OPERATOR", "", "User:alice", "operator"},
		{"delete acme, release acme principals=User:alice", "OPERATOR", "", "User:bob", ""},
		{"delete acme, alter initech principals=User:alice", "SHARED", "", "User:alice", "initech"},
		{"delete acme, alter initech principals=User:alice, delete initech", "OPERATOR", "", "User:alice", ""},
		{"delete acme, create acme listeners=ACME", "ACME", "", "User:dave", "acme"},
		{"delete acme, create acme listeners=ACME", "ACME", "", "User:alice", ""},
		{"delete acme, release acme listeners=acme", "ACME", "globex.test", "User:ANONYMOUS", "globex"},
		{"alter acme principals=, alter acme principals=User:alice", "ACME", "", "User:alice", "acme"},
		{"alter globex closed=true", "GLOBEX", "", "User:dave", ""},
		{"alter globex closed=true, open globex", "GLOBEX", "", "User:dave", "globex"},
		{"alter acme closed=true", "ACME", "", "User:alice", "acme"},
		{"create beta listeners=BETA closed=true", "BETA", "", "User:dave", ""},
		{"alter acme principals=, open acme", "ACME", "", "User:dave", "acme"},
		{"alter acme principals=, release acme principals=User:alice;User:bob", "ACME", "", "User:dave", ""},
	} {
		if got := withClaims(t, strings.Split(c.commands, ", ")...).entered(c.listener, c.serverName, c.user); got != c.want {
			t.Errorf("%s: %s on %s enters %q, want %q", c.commands, c.user, c.listener, got, c.want)
		}
	}
}

func TestRefusedChangesOfClaims(t *testing.T) {
	w := withClaims(t, "delete initech")
	for command, want := range map[string]string{
		"release acme principals=User:alice":  "still belongs",
		"release acme principals=User:carol":  "tenant initech",
		"release acme principals=User:dave":   "was not taken",
		"release initech principals=carol":    "expected principals",
		"release initech super.users=User:me": "principals or listeners",
		"release initech":                     "principals or listeners",
		"open acme":                           "first remove them",
		"alter globex closed=":                "tenants open",
		"alter globex closed=false":           "tenants open",
	} {
		if err := w.tryTenants(command); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", command, err, want)
		}
	}
}
