package authorizer

import (
	"log/slog"
	"strings"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// OfCluster chooses the authorizer for a process's listeners. If the cluster-wide settings name an authorizer, it applies even if the
// process's own file has none. Otherwise the file decides. A nil *OfCluster never has an authorizer.
type OfCluster struct {
	node *configdef.Node
	// file has the settings of the process's file, and isOn says whether they include an authorizer.
	file *Authorizer
	isOn bool
	// prefersFile means that a file with an authorizer takes nothing from the cluster.
	prefersFile bool
	last        atomic.Pointer[choice]
}

// choice caches the result of choose for the image at one metadata offset.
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
	return &OfCluster{node: configdef.NewNode(properties), file: z, isOn: isOn}, nil
}

// NewOfController is NewOfCluster for a controller's listener. If the controller's file names an authorizer, the file's
// allow.everyone.if.no.acl.found applies there, and not the cluster's.
func NewOfController(properties map[string]string, logger *slog.Logger) (*OfCluster, error) {
	c, err := NewOfCluster(properties, logger)
	if err == nil {
		c.prefersFile = true
	}
	return c, err
}

// In returns the authorizer that applies with an image; nil if authorization is off.
func (c *OfCluster) In(image metadata.Reader) *Authorizer {
	if c == nil {
		return nil
	}
	last := c.last.Load()
	if last == nil || last.offset != image.Offset() {
		last = &choice{image.Offset(), c.choose(image)}
		c.last.Store(last)
	}
	return last.authorizer
}

func (c *OfCluster) choose(image metadata.Reader) *Authorizer {
	cluster := metadata.Configs(image, c.node)
	switch hasAuthorizer := configdef.AuthorizerClassName.Of(cluster) != ""; {
	case c.isOn && (c.prefersFile || !hasAuthorizer):
		return c.file
	case !hasAuthorizer:
		return nil
	}
	z := *c.file
	z.allowIfNoACL = strings.EqualFold(strings.TrimSpace(cluster.Static("allow.everyone.if.no.acl.found")), "true")
	if !c.isOn && !c.node.Sets("super.users") {
		z.superUsers = inheritedSuperUsers(image)
	}
	if !c.isOn && !c.file.superUsers[principal.Anonymous] {
		z.closed = clustersettings.ClosedListeners(image, c.node)
	}
	return &z
}

// inheritedSuperUsers leaves out tenants' users.
func inheritedSuperUsers(image metadata.Reader) map[string]bool {
	users := map[string]bool{}
	for _, user := range clustersettings.InheritedSuperUsers(image) {
		users[user] = tenant.PrefixOfPrincipal(user) == ""
	}
	return users
}

// Denials returns the number of operations denied so far.
func (c *OfCluster) Denials() int64 { return c.file.denials.Load() }
