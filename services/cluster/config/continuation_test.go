package config

import "testing"

func TestAContinuedValueMayLookLikeVariables(t *testing.T) {
	got, err := parse([]byte("super.users=User:CN=a,\\\n  OU=b,\\\n  O=c\n"))
	if want := "User:CN=a,OU=b,O=c"; err != nil || len(got) != 1 || got[0].value != want {
		t.Errorf("got %v and %v, want only the value %s", got, err, want)
	}
}
