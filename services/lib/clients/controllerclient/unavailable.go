package controllerclient

import (
	"fmt"
	"strings"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Unavailable lists each configured controller with its last error, once all of them have failed. It is nil again as soon as
// one of them sends metadata.
func (c *Client) Unavailable() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var reasons []string
	for _, address := range c.targets {
		if c.failures[address] == nil {
			return nil
		}
		reasons = append(reasons, fmt.Sprintf("%s (%v)", address, c.failures[address]))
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
	observe func(error)
}

func (s observedStream) Recv() (*controllerv1.FollowMetadataResponse, error) {
	message, err := s.Stream.Recv()
	s.observe(err)
	return message, err
}
