package acl

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func describe(n api.Rights) string {
	var parts []string
	for _, r := range []right{{n.TransactionalID, acl.TransactionalID}, {n.Group, acl.Group}, {n.Topic, acl.Topic}, {n.Cluster, acl.Cluster}} {
		if r.op != 0 {
			parts = append(parts, r.op.String()+" "+strings.ToLower(strings.ReplaceAll(r.on.String(), "_", " ")))
		}
	}
	if n.OrCluster != 0 {
		parts = append(parts, "or "+n.OrCluster.String()+" cluster")
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

func TestTheManualListsWhatTheListenersServeInCI(t *testing.T) {
	slots.Parallel(t)
	served := map[int16]api.Listeners{}
	for _, x := range start(t, nil).served() {
		served[x.Key] |= x.on
	}
	page, err := os.ReadFile(filepath.Join(testkit.Root(t), "docs/reference/compatibility.md"))
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| \d+ \| [A-Z].*$`).FindAllString(string(page), -1)
	where := map[api.Listeners]string{0: "not served", api.Broker: "gateway", api.Controller: "controller", api.Broker | api.Controller: "both"}
	for s := range api.On(api.Broker | api.Controller) {
		want := fmt.Sprintf("| %d | %s | %d-%d | %s | %s |", s.Key, s.Name, s.Min, s.Max, where[served[s.Key]], describe(s.Needs))
		if i := slices.Index(rows, want); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		} else {
			t.Errorf("docs/reference/compatibility.md lacks the row %s", want)
		}
	}
	for _, row := range rows {
		t.Errorf("docs/reference/compatibility.md has the outdated row %s", row)
	}
}
