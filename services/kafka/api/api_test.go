package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestTheTableAgreesWithTheCodec(t *testing.T) {
	for i, s := range table {
		if i > 0 && s.Key <= table[i-1].Key {
			t.Errorf("%s has key %d after key %d, want ascending keys", s.Name, s.Key, table[i-1].Key)
		}
		req := kmsg.RequestForKey(s.Key)
		if s.Min > s.Max || s.Max > req.MaxVersion() {
			t.Errorf("%s has versions %d to %d, want a range within the codec's 0 to %d", s.Name, s.Min, s.Max, req.MaxVersion())
		}
		for v := s.Min; v <= s.Max; v++ {
			req.SetVersion(v)
			if got, want := s.Flexible(v), req.IsFlexible(); got != want {
				t.Errorf("%s v%d: flexible is %v, want %v", s.Name, v, got, want)
			}
		}
	}
}

func TestDecode(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	create.Topics = append(create.Topics, kmsg.NewCreateTopicsRequestTopic())
	body := create.AppendTo(nil)
	for name, c := range map[string]struct {
		key, version int32
		body         []byte
		want         errcode.Code
	}{
		"good":        {19, 7, body, errcode.None},
		"no such API": {30000, 0, body, errcode.UnsupportedVersion},
		"negative":    {-1, 0, body, errcode.UnsupportedVersion},
		"wraps":       {1<<16 + 19, 7, body, errcode.UnsupportedVersion},
		"new version": {19, 99, body, errcode.UnsupportedVersion},
		"cut short":   {19, 7, body[:3], errcode.InvalidRequest},
		"nothing":     {19, 7, nil, errcode.InvalidRequest},
	} {
		if _, err := Decode(c.key, c.version, c.body); errcode.Of(err) != c.want {
			t.Errorf("%s: got %v, want %s", name, err, c.want.Name())
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(int32(19), int32(7), []byte{2, 2, 'a', 0, 0, 0, 1, 0, 1, 1, 1, 0, 0, 0, 0, 1, 0, 0})
	f.Add(int32(63), int32(1), []byte{})
	f.Fuzz(func(t *testing.T, key, version int32, body []byte) {
		req, err := Decode(key, version, body)
		if err == nil && req == nil {
			t.Fatal("neither a request nor an error")
		}
	})
}
