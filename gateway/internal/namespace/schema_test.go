package namespace

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

var acme = &tenant.Tenant{Name: "acme", Prefix: "_t1aaaaa-"}

func TestEveryFieldIsClassified(t *testing.T) {
	if _, err := NewSchema(); err != nil {
		t.Fatal(err)
	}
}

func TestEveryListedFieldExists(t *testing.T) {
	all := parseFields(fieldsText)
	for field := range all {
		fields := maps.Clone(all)
		fields[field] = "unknown"
		if _, err := compileSchema(fields); err == nil {
			t.Errorf("got no error for %s without a rule, want one: is it still in the protocol?", field)
		}
	}
}

// A name that is declared harmless would reach the cluster without the tenant's prefix.
func TestNoNameInARequestIsHarmless(t *testing.T) {
	names := regexp.MustCompile(`Request\w*\.(Topic|TopicName|Group|GroupID|TransactionalID)s?$`)
	for field, rule := range parseFields(fieldsText) {
		if names.MatchString(field) && rule == "" {
			t.Errorf("%s has no rule, want one that adds the prefix", field)
		}
	}
}

func TestUnclassifiedFieldClosesItsAPI(t *testing.T) {
	fields := parseFields(fieldsText)
	delete(fields, "MetadataResponseBroker.Rack")
	s, err := compileSchema(fields)
	if err == nil || !strings.Contains(err.Error(), "MetadataResponseBroker.Rack") {
		t.Errorf("got %v, want an error that names the field", err)
	}
	if _, err := s.Request(acme, metadata.Empty("c"), new(kmsg.MetadataRequest)); errcode.Of(err) != errcode.ClusterAuthorizationFailed {
		t.Errorf("got %v, want a refusal", err)
	}
}

func FuzzNamesComeBackUnchanged(f *testing.F) {
	s, _ := NewSchema()
	image := metadata.Empty("c")
	for _, name := range []string{"", "orders", "_t1aaaaa-orders", "_t2bbbbb-orders", "\xff"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		q := &kmsg.DeleteGroupsRequest{Groups: []string{name}}
		x, err := s.Request(acme, image, q)
		if err != nil && len(name) > maxNameBytes {
			return
		}
		if err != nil || tenant.PrefixOf(q.Groups[0]) != acme.Prefix {
			t.Fatalf("%q is stored as %q (%v), want the tenant's prefix", name, q.Groups, err)
		}
		resp := kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{Group: "_t2bbbbb-" + name}, {Group: q.Groups[0]}, {}}}
		body, err := x.Response(q.Key(), 0, resp.AppendTo(nil))
		if err != nil || resp.ReadFrom(body) != nil || len(resp.Groups) != 1 || resp.Groups[0].Group != name {
			t.Errorf("got %v (%v), want only %q", resp.Groups, err, name)
		}
	})
}
