package clientconfig

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
)

func TestMSKLoginSignsWithTheEnvironmentsCredentials(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none")
	for key, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "AKID", "AWS_SECRET_ACCESS_KEY": "hunter2", "AWS_SESSION_TOKEN": "session", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_PROFILE": "", "AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none,
	} {
		t.Setenv(key, value)
	}
	login, err := Properties{"sasl.mechanism": "AWS_MSK_IAM", "sasl.jaas.config": "software.amazon.msk.auth.iam.IAMLoginModule required;"}.Login()
	if err != nil {
		t.Fatal(err)
	}
	// The host is only signed, and not dialled.
	_, first, err := login.Authenticate(t.Context(), "b-1.c.kafka.eu-west-1.amazonaws.com:9098")
	var fields map[string]string
	if err != nil || json.Unmarshal(first, &fields) != nil || login.Name() != "AWS_MSK_IAM" {
		t.Fatalf("got %s, %v", first, err)
	}
	credential := fields["x-amz-credential"]
	if !strings.HasPrefix(credential, "AKID/") || !strings.Contains(credential, "/eu-west-1/") || fields["x-amz-security-token"] != "session" ||
		fields["x-amz-signature"] == "" || strings.Contains(string(first), "hunter2") {
		t.Errorf("got %s, want a signature for the key, the session and the host's region", first)
	}
}
