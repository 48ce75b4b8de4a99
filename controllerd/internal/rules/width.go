package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Validating configs costs far more than anything else that a request brings, and is done before its records can be counted.
const (
	maxConfigBytes = 4 << 20
	// maxMetricsSubscriptions is low because each has patterns to parse.
	maxMetricsSubscriptions = 32
)

// width is how much validation a request asks for.
type width struct{ resources, subscriptions, bytes int }

func (w *width) addResource(kind kmsg.ConfigResourceType) {
	w.resources++
	if kind == kmsg.ConfigResourceTypeClientMetrics {
		w.subscriptions++
	}
}

func (w *width) addConfig(name string, value *string) {
	w.bytes += len(name)
	if value != nil {
		w.bytes += len(*value)
	}
}

func widthOf(req kmsg.Request) (w width) {
	switch q := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range q.Topics {
			w.addResource(kmsg.ConfigResourceTypeTopic)
			for _, c := range t.Configs {
				w.addConfig(c.Name, c.Value)
			}
		}
	case *kmsg.AlterConfigsRequest:
		for _, r := range q.Resources {
			w.addResource(r.ResourceType)
			for _, c := range r.Configs {
				w.addConfig(c.Name, c.Value)
			}
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, r := range q.Resources {
			w.addResource(r.ResourceType)
			// A change of a whole tenant has no name, and cannot be divided. Only the operator and links may send one, and the tenant's
			// limits bound it.
			if r.ResourceType == mirror.ResourceType && r.ResourceName == "" {
				continue
			}
			for _, c := range r.Configs {
				w.addConfig(c.Name, c.Value)
			}
		}
	}
	return w
}

// CheckWidth refuses a request whose configs would hold the loop for seconds. It needs no state, so it runs outside the loop.
func CheckWidth(req kmsg.Request) error {
	const refusal = "The request has %d %s, expected at most %d. Send them in several requests."
	switch w := widthOf(req); {
	case w.resources > batchlimit.MaxRecords:
		return errcode.PolicyViolation.Errorf(refusal, w.resources, "resources", batchlimit.MaxRecords)
	case w.subscriptions > maxMetricsSubscriptions:
		return errcode.PolicyViolation.Errorf(refusal, w.subscriptions, "subscriptions to client metrics", maxMetricsSubscriptions)
	case w.bytes > maxConfigBytes:
		return errcode.PolicyViolation.Errorf(refusal, w.bytes, "bytes of configs", maxConfigBytes)
	}
	return nil
}
