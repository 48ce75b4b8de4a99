package controllerclient

import (
	"cmp"
	"fmt"
	"strings"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// Unavailable lists each configured controller with its last error, once all of them have failed. It is nil again as soon as
// one of them sends metadata.
func (c *Client) Unavailable() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) == 0 {
		return nil
	}
	var reasons []string
	for _, address := range c.targets {
		err := cmp.Or(c.failures[address], c.broken[address].Err)
		if err == nil {
			return nil
		}
		reasons = append(reasons, fmt.Sprintf("%s (%v)", address, err))
	}
	return fmt.Errorf("no controller in controller.quorum.bootstrap.servers is available: %s", strings.Join(reasons, ", "))
}

func (c *Client) observe(address string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		clear(c.failures)
	} else {
		c.failures[address] = err
	}
}

// observedStream reports the outcome of each Recv.
type observedStream struct {
	metadata.Stream
	observe func(*controllerv1.FollowMetadataResponse, error)
}

func (s observedStream) Recv() (*controllerv1.FollowMetadataResponse, error) {
	message, err := s.Stream.Recv()
	s.observe(message, err)
	return message, err
}
