package configdef

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestMalformedTakeoverTopics(t *testing.T) {
	const id = "q1Sh-9_ISia_zwGINzRvyQ"
	for _, text := range []string{"a", "a:" + id, "a:x:0", ":" + id + ":0", "a:" + id + ":-1", "a:" + id + ":2147483647", "a:" + id + ":0,b:" + id + ":0"} {
		if _, err := parseTakeoverTopics(strings.Split(text, ",")); errcode.Of(err) != errcode.InvalidConfig {
			t.Errorf("takeover.topics=%s: got %v, want INVALID_CONFIG", text, err)
		}
	}
}
