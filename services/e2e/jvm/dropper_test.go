//go:build jvm

package jvm

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/proxy"
)

// dropper breaks connections in place of chosen responses. It drops only those that report success, since their requests have had
// an effect that the client does not know of.
type dropper struct {
	t *testing.T

	mu sync.Mutex
	// due has for each application the steps whose next response is dropped.
	due map[string][]string
	// recovering has the applications that have had no successful heartbeat since their last drop.
	recovering map[string]bool
}

// sentRequest is a request that awaits its response.
type sentRequest struct {
	kmsg.Request
	application string
}

func (d *dropper) dropNext(application string, steps []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.due[application] = append(d.due[application], steps...)
}

// pending returns the steps whose response has not been dropped yet.
func (d *dropper) pending(application string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.due[application])
}

// checkDropped returns an error while a drop is due.
func (d *dropper) checkDropped() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for application, steps := range d.due {
		if len(steps) > 0 {
			errs = append(errs, fmt.Errorf("%s has lost no response of %v", application, steps))
		}
	}
	return errors.Join(errs...)
}

func (d *dropper) checkRecovered(application string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recovering[application] {
		return errors.New("no heartbeat has succeeded since its last drop")
	}
	return nil
}

// filters carry one connection.
func (d *dropper) filters() (requests, responses proxy.Filter) {
	var sent sync.Map // by correlation id
	requests = filterFrames(func(r *kbin.Reader) bool {
		req := kmsg.RequestForKey(r.Int16())
		req.SetVersion(r.Int16())
		correlationID := r.Int32()
		// Kafka Streams adds suffixes to the client id.
		application, _, _ := strings.Cut(r.String(), "-")
		if req.IsFlexible() {
			kmsg.SkipTags(r)
		}
		if err := req.ReadFrom(r.Src); err != nil {
			d.t.Errorf("decode %T of %s: %v", req, application, err)
		}
		sent.Store(correlationID, sentRequest{req, application})
		return true
	})
	responses = filterFrames(func(r *kbin.Reader) bool {
		req, _ := sent.LoadAndDelete(r.Int32())
		return !d.drops(req.(sentRequest), r)
	})
	return requests, responses
}

func (d *dropper) drops(req sentRequest, response *kbin.Reader) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	due := d.due[req.application]
	if len(due) == 0 && !d.recovering[req.application] {
		return false
	}
	resp := req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(response)
	}
	if resp.ReadFrom(response.Src) != nil {
		return false // The refusal of a version has another format.
	}
	fields, _ := json.Marshal(resp)
	if errorField.Match(fields) {
		return false
	}
	step := stepOf(req.Request, fields)
	i := slices.Index(due, step)
	if i < 0 {
		if strings.HasSuffix(step, "Heartbeat") {
			delete(d.recovering, req.application)
		}
		return false
	}
	d.recovering[req.application] = true
	d.due[req.application] = slices.Delete(due, i, i+1)
	return true
}

// These find a field at any depth of a response in JSON.
var (
	errorField   = regexp.MustCompile(`ErrorCode":[^0]`)
	recordsField = regexp.MustCompile(`"(RecordBatches|Records)":"[^"]`)
)

// stepOf names a request by its API, and by its purpose if the API has several.
func stepOf(req kmsg.Request, responseFields []byte) string {
	api := kmsg.NameForKey(req.Key())
	switch req := req.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return api + heartbeatPurpose(req.MemberEpoch)
	case *kmsg.ShareGroupHeartbeatRequest:
		return api + heartbeatPurpose(req.MemberEpoch)
	case *kmsg.StreamsGroupHeartbeatRequest:
		return api + heartbeatPurpose(req.MemberEpoch)
	case *kmsg.EndTxnRequest:
		if !req.Commit {
			return api + "/abort"
		}
	case *kmsg.FetchRequest, *kmsg.ShareFetchRequest:
		if !recordsField.Match(responseFields) {
			return api + "/empty"
		}
	}
	return api
}

func heartbeatPurpose(memberEpoch int32) string {
	switch {
	case memberEpoch == 0:
		return "/join"
	case memberEpoch < 0:
		return "/leave"
	}
	return ""
}

// filterFrames copies requests or responses up to the first that does not pass.
func filterFrames(passes func(*kbin.Reader) bool) proxy.Filter {
	const sizeBytes = 4
	return func(to io.Writer, from io.Reader) (copied int64, err error) {
		for {
			frame := make([]byte, sizeBytes)
			if _, err := io.ReadFull(from, frame); err != nil {
				return copied, err
			}
			frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
			if _, err := io.ReadFull(from, frame[sizeBytes:]); err != nil {
				return copied, err
			}
			if !passes(&kbin.Reader{Src: frame[sizeBytes:]}) {
				return copied, nil
			}
			if _, err := to.Write(frame); err != nil {
				return copied, err
			}
			copied += int64(len(frame))
		}
	}
}
