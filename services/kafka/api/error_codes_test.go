package api

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func errorsIn(resp kmsg.Response, body []byte, recordsCut bool) (codes []errcode.Code) {
	Lookup(resp.Key()).VisitErrors(resp.GetVersion(), body, recordsCut, func(code errcode.Code) { codes = append(codes, code) })
	return codes
}

// eachErrorCode visits the error codes of a message. With grow, it first gives each array of structs two entries.
func eachErrorCode(v reflect.Value, grow bool, visit func(reflect.Value)) {
	for i := range v.NumField() {
		switch f := v.Field(i); {
		case strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode"):
			visit(f)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			if grow {
				f.Set(ofLength(f.Type(), 2))
			}
			for k := range f.Len() {
				eachErrorCode(f.Index(k), grow, visit)
			}
		}
	}
}

func TestVisitErrorsAgreesWithTheCodec(t *testing.T) {
	for spec := range On(Broker) {
		for version := range spec.Max + 1 {
			resp := kmsg.ResponseForKey(spec.Key)
			resp.SetVersion(version)
			next := int64(0)
			eachErrorCode(reflect.ValueOf(resp).Elem(), true, func(code reflect.Value) {
				next++
				code.SetInt(next % 5)
			})
			if created, ok := resp.(*kmsg.CreateTopicsResponse); ok {
				for i := range created.Topics {
					created.Topics[i].ConfigErrorCode = 0 // It is tagged, and does not mean that the request has failed.
				}
			}
			body := resp.AppendTo(nil)
			decoded := kmsg.ResponseForKey(spec.Key)
			decoded.SetVersion(version)
			if err := decoded.ReadFrom(body); err != nil {
				t.Fatal(err)
			}
			var want []errcode.Code
			eachErrorCode(reflect.ValueOf(decoded).Elem(), false, func(code reflect.Value) {
				if code.Int() != 0 {
					want = append(want, errcode.Code(code.Int()))
				}
			})
			if got := errorsIn(resp, body, false); !slices.Equal(got, want) {
				t.Errorf("%s version %d: got %v, want %v", spec.Name, version, got, want)
			}
		}
	}
}

func TestVisitErrorsBehindRecordsThatAreCut(t *testing.T) {
	records := bytes.Repeat([]byte("records"), 100)
	for _, version := range []int16{4, 11, 12, 17} {
		resp := &kmsg.FetchResponse{Version: version, Topics: []kmsg.FetchResponseTopic{{
			Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: records}, {ErrorCode: int16(errcode.OffsetOutOfRange)}},
		}}}
		body := bytes.Replace(resp.AppendTo(nil), records, nil, 1)
		if got := errorsIn(resp, body, true); !slices.Equal(got, []errcode.Code{errcode.OffsetOutOfRange}) {
			t.Errorf("version %d: got %v, want OFFSET_OUT_OF_RANGE", version, got)
		}
	}
}

func FuzzVisitErrors(f *testing.F) {
	f.Add(int16(12), []byte("\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x7f"), true)
	f.Fuzz(func(t *testing.T, version int16, body []byte, recordsCut bool) {
		if got := errorsIn(&kmsg.FetchResponse{Version: version}, body, recordsCut); 2*len(got) > len(body) {
			t.Errorf("got %d codes from %d bytes", len(got), len(body))
		}
	})
}
