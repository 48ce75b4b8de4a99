package api

import (
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// fill gives every field a random value, and every array up to n entries.
func fill(random *rand.Rand, v reflect.Value, n int) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[kmsg.Tags]():
		if random.IntN(4) == 0 {
			v.Addr().Interface().(*kmsg.Tags).Set(77, []byte("tag"))
		}
	case t.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(random, v.Field(i), n)
		}
	case t.Kind() == reflect.Pointer:
		if random.IntN(4) > 0 {
			v.Set(reflect.New(t.Elem()))
			fill(random, v.Elem(), n)
		}
	case t.Kind() == reflect.Slice:
		length := random.IntN(n + 1)
		v.Set(reflect.MakeSlice(t, length, length))
		for i := range length {
			fill(random, v.Index(i), n/2+1)
		}
	case t.Kind() == reflect.String:
		v.SetString(strings.Repeat("x", random.IntN(200)))
	default:
		v.Set(another(v))
	}
}

func TestLayoutsMatchTheCodec(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for s := range On(Broker | Controller) {
		for version := s.Min; version <= s.Max; version++ {
			for range 4 {
				l := layouts[s.Key][version]
				for m, l := range map[message]layout{kmsg.RequestForKey(s.Key): l.request(), kmsg.ResponseForKey(s.Key): l.response()} {
					fill(random, reflect.ValueOf(m).Elem(), 3)
					m.SetVersion(version)
					body := m.AppendTo(nil)
					w := walker{in: kbin.Reader{Src: body}, flexible: l.flexible}
					w.skip(l.fields)
					if !w.in.Ok() || len(w.in.Src) > 0 {
						t.Fatalf("%T v%d: ok %t with %d of %d bytes left, want all read", m, version, w.in.Ok(), len(w.in.Src), len(body))
					}
					if got := SizeOf(m, 1<<30).EncodedBytes; got < int64(len(body))*9/10 {
						t.Fatalf("%T v%d: SizeOf is %d bytes, want about %d or more", m, version, got, len(body))
					}
				}
			}
		}
	}
}

func TestEveryAbridgedRequestDecodes(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for s := range On(Broker | Controller) {
		for version := s.Min; version <= s.Max; version++ {
			q := kmsg.RequestForKey(s.Key)
			fill(random, reflect.ValueOf(q).Elem(), 20)
			q.SetVersion(version)
			if _, err := Decode(s.Key, version, s.Abridge(version, q.AppendTo(nil))); err != nil {
				t.Errorf("got %v, want a request", err)
			}
		}
	}
}

func TestARefusalShowsItsError(t *testing.T) {
	groups := &kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, 1000)}
	s := Lookup(groups.Key())
	resp, _ := s.Refusal(5, s.Abridge(5, groups.AppendTo(nil)), TooLarge(1<<20)).(*kmsg.DescribeGroupsResponse)
	if resp == nil || len(resp.Groups) != abridgedEntries || resp.Groups[0].ErrorCode != int16(errcode.PolicyViolation) {
		t.Errorf("got %+v, want %d groups with POLICY_VIOLATION", resp, abridgedEntries)
	}
	for version, want := range map[int16]bool{12: false, 13: true} {
		all := &kmsg.MetadataRequest{Version: version}
		if got := Lookup(all.Key()).Refusal(version, all.AppendTo(nil), TooLarge(1<<20)) != nil; got != want {
			t.Errorf("Metadata v%d for all topics: refused with a response %t, want %t", version, got, want)
		}
	}
}

func TestRoom(t *testing.T) {
	group := kmsg.DescribeGroupsResponseGroup{Members: []kmsg.DescribeGroupsResponseGroupMember{{ProtocolMetadata: make([]byte, 1<<20)}}}
	resp := &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{group}}
	body, needed, err := (&Room{LimitBytes: 1 << 20}).Encode(resp)
	if body != nil || needed < 2<<20 || err != nil {
		t.Errorf("too little room: %d bytes, needs %d, %v; want no body and at least 2 MiB", len(body), needed, err)
	}
	if body, _, err := (&Room{LimitBytes: needed}).Encode(resp); len(body) < 1<<20 || err != nil {
		t.Errorf("the room that it needs: %d bytes, %v; want the response", len(body), err)
	}
	var room Room
	for room.Take(&group) {
	}
	if body, _, err := room.Encode(resp); body != nil || errcode.Of(err) != errcode.PolicyViolation {
		t.Errorf("a builder that stopped: %d bytes, %v; want POLICY_VIOLATION", len(body), err)
	}
}

// FuzzMeasure checks that no body makes the decoder allocate much more than was measured.
func FuzzMeasure(f *testing.F) {
	f.Add(int16(15), int16(5), (&kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, 50_000)}).AppendTo(nil))
	f.Add(int16(3), int16(9), []byte("\xa1\x9c\x01"+strings.Repeat("\x01\x01\x07\x00", 20_000)))
	f.Add(int16(19), int16(2), []byte("\x00\x00\x10\x00"+strings.Repeat("\xff", 100_000)))
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		s := Lookup(key)
		if s == nil || !s.Serves(version) {
			return
		}
		z := s.MeasureRequest(version, body)
		q := kmsg.RequestForKey(key)
		s.Abridge(version, body)
		q.SetVersion(version)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_ = q.ReadFrom(body)
		runtime.ReadMemStats(&after)
		if got, want := int64(after.TotalAlloc-before.TotalAlloc), 2*z.DecodedBytes+256<<10; got > want {
			t.Errorf("%s v%d: decoding allocated %d bytes, want at most %d", s.Name, version, got, want)
		}
	})
}
