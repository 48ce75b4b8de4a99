package authorizer

import (
	"log/slog"
	"strings"
	"sync/atomic"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/metadata"
)

// OfCluster gives a gateway the cluster's authorizer, with the super users of its own file. While the cluster has none, the gateway
// follows its file. A nil *OfCluster never has an authorizer.
type OfCluster struct {
	node *configdef.Node
	own  *Authorizer
	// denying and allowing differ in allow.everyone.if.no.acl.found.
	denying, allowing Authorizer
	last              atomic.Pointer[choice]
}

type choice struct {
	offset     int64
	authorizer *Authorizer
}

// NewOfCluster reads the settings from a gateway's static properties.
func NewOfCluster(properties map[string]string, logger *slog.Logger) (*OfCluster, error) {
	z, isOn, err := parse(properties, logger)
	if err != nil {
		return nil, err
	}
	c := &OfCluster{node: configdef.NewNode(properties), denying: *z, allowing: *z}
	c.denying.allowIfNoACL, c.allowing.allowIfNoACL = false, true
	if isOn {
		c.own = z
	}
	return c, nil
}

// In returns the authorizer that applies with an image; nil if authorization is off.
func (c *OfCluster) In(image metadata.Reader) *Authorizer {
	if c == nil {
		return nil
	}
	last := c.last.Load()
	if last == nil || last.offset != image.Offset() {
		last = &choice{image.Offset(), c.choose(metadata.Configs(image, c.node))}
		c.last.Store(last)
	}
	return last.authorizer
}

func (c *OfCluster) choose(cluster *configdef.Node) *Authorizer {
	switch {
	case cluster.String("authorizer.class.name") == "":
		return c.own
	case strings.EqualFold(strings.TrimSpace(cluster.Static("allow.everyone.if.no.acl.found")), "true"):
		return &c.allowing
	}
	return &c.denying
}

// Denials returns the number of operations denied so far.
func (c *OfCluster) Denials() int64 { return c.denying.denials.Load() }
