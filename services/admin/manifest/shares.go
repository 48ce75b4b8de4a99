package manifest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A share is named READER/NAME, after the reader's name for the topic. Its only setting is the topic, as in @acme/orders.

type share struct{ reader, topic string }

func (p *parser) share(r *resource, e entry) {
	o := p.object(e.value, r.String(), tenant.SharedTopicKey, tenant.AcceptCollisionsKey)
	r.acceptsCollisions = o.choice(tenant.AcceptCollisionsKey, "true", "false") == "true"
	o.need(tenant.SharedTopicKey)
	topic := o.text(tenant.SharedTopicKey)
	reader, as, _ := strings.Cut(r.name, "/")
	if tenant.CheckName(reader) != nil || as == "" {
		p.fail(e.key, "%s: expected the reading tenant and its name for the topic, such as globex/orders", r)
	}
	if tenant.PrefixOf(topic) != "" {
		o.fail(tenant.SharedTopicKey, "expected the owner's name in place of its prefix, such as \"@acme/orders\"")
	}
	if first := p.shares[share{reader, topic}]; first != nil {
		p.fail(e.key, "%s: a reader has one name for a topic, and %s at %s is another", r, first, first.at)
	}
	if p.shares == nil {
		p.shares = map[share]*resource{}
	}
	p.shares[share{reader, topic}] = r
	r.settings[tenant.SharedTopicKey] = value{text: topic, at: r.at}
}

func (t Target) listShares(ctx context.Context, found resources) error {
	shares, err := report.Shares.Get(ctx, t.Admin.Client(), report.Query{})
	for _, s := range shares.Rows {
		if s.Topic != "" && s.As != "" { // A tenant sees only its own side.
			found.add(Share, s.Reader+"/"+s.As).settings[tenant.SharedTopicKey] = value{text: s.Source()}
		}
	}
	return err
}

// leaveSharedTopics keeps the topics that a tenant only reads out of its exports, and from being pruned.
func (t Target) leaveSharedTopics(ctx context.Context, found resources, s selection) error {
	if s.matches == nil {
		return nil
	}
	shared, err := t.Admin.SharedTopics(ctx)
	for _, name := range shared {
		if !s.names[name] {
			delete(found, id{Topic, name})
		}
	}
	return err
}

func (r run) share(ctx context.Context, c *Change) error {
	reader, as, _ := strings.Cut(c.Name, "/")
	topic := c.resource.settings[tenant.SharedTopicKey].text
	action := tenant.Share
	switch {
	case c.Action == Delete:
		action = tenant.Unshare
	case c.Action != Create:
		return errors.New("the reader knows another topic by this name; stop sharing that topic first, which deletes the reader's offsets")
	case r.checkOnly && r.created[id{Tenant, reader}]:
		return nil // It cannot be checked yet.
	case r.checkOnly && r.createsTopic(ctx, topic):
		return r.checkReader(ctx, reader)
	}
	request, err := tenant.Request(reader, action.DryRun(r.checkOnly), tenant.ShareConfigs(topic, as, c.resource.acceptsCollisions))
	if err == nil {
		_, err = r.Admin.ChangeTenant(ctx, request)
	}
	return err
}

// createsTopic reports whether the plan creates a topic. That of a new tenant still has its written name there.
func (r run) createsTopic(ctx context.Context, written string) bool {
	stored, _ := r.Admin.ResolveName(ctx)(tenantname.Topic, written) // The controller reports a name that it cannot resolve.
	return r.created[id{Topic, written}] || r.created[id{Topic, stored}]
}

// checkReader is all that can be checked of a share before its topic exists.
func (r run) checkReader(ctx context.Context, reader string) error {
	d, err := r.Admin.Directory(ctx, reader)
	if err == nil && d.Resolves && d.Inside == "" && d.Prefixes[reader] == "" {
		return fmt.Errorf("there is no tenant %q", reader)
	}
	return nil
}
