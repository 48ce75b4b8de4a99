//go:build python

package registry

import (
	"os/exec"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestPythonSerializers has a pipeline register schemas, and Confluent's serializers use them as a producer with default settings.
func TestPythonSerializers(t *testing.T) {
	l := testkit.NewLogins(t)
	open := testkit.FreeAddress(t)
	sasl := testkit.FreeAddress(t)
	l.Properties["schema.registry.listeners"] = open + "," + sasl
	l.Properties["schema.registry.listener.names"] = "PLAINTEXT,SASL"
	l.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	l.Properties["super.users"] = "User:ANONYMOUS"
	c := start(t, l.Properties)
	c.connectTo(l.Open)
	c.Run("acls add --principal " + testkit.User + " --producer --topic '*'")

	python := filepath.Join(testkit.Root(t), ".bin/serializers/bin/python")
	cmd := exec.CommandContext(wait.Context(t), python, "-B", "testdata/serializers.py",
		l.Open, "http://"+open, "https://"+sasl, l.CA.File, testkit.User+":"+testkit.Password)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
}
