package metadata

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOwnChange(t *testing.T) {
	for _, c := range []struct {
		named []ResourceType
		want  ResourceType
	}{
		{nil, 0},
		{[]ResourceType{ResourceTopic}, 0},
		{[]ResourceType{ResourceTenant}, ResourceTenant},
		{[]ResourceType{ResourceTenant, ResourceTenant}, 0},
		{[]ResourceType{ResourceMirror, ResourceMirror}, ResourceMirror},
		{[]ResourceType{ResourceMirror, ResourceTopic}, 0},
		{[]ResourceType{ResourceTenant, ResourceMirror}, 0},
		{[]ResourceType{ResourceRemovals}, 0},
	} {
		req := &kmsg.IncrementalAlterConfigsRequest{}
		for _, kind := range c.named {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(kind)})
		}
		if got := OwnChange(req); got != c.want {
			t.Errorf("a request for the types %v: got %d, want %d", c.named, got, c.want)
		}
	}
}
