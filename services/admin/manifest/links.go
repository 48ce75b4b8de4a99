package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A link leads to another cluster, its source, and copies topics or whole tenants from there. This file reads a link from a file and
// from the cluster, and carries out the changes of a link. A link has settings of its own, such as source and topics, and configs for
// the topics that it creates. A resource keeps both in its settings.

// linkDefaults has the settings of a link beside its configs. In a plan and an export, their values are written as files have them.
var linkDefaults = kafkaadmin.LinkSettings(kafkaadmin.NewLink(""))

// link reads a link from a file.
func (p *parser) link(r *resource, e entry) {
	mistakes := len(p.errs)
	o := p.object(e.value, r.String(), append(sortedKeys(linkDefaults), configsKey, tenant.AcceptCollisionsKey)...)
	r.acceptsCollisions = o.choice(tenant.AcceptCollisionsKey, "true", "false") == "true"
	o.need("source")
	if !o.has("tenants") {
		o.need("topics")
	}
	p.configs(r, o.at(configsKey))
	r.link = new(kafkaadmin.NewLink(r.name))
	for _, key := range sortedKeys(linkDefaults) {
		if _, misplaced := r.settings[key]; misplaced {
			o.fail(configsKey, "%s belongs beside the key configs, not below it", key)
		}
		if !o.has(key) {
			continue
		}
		texts := o.texts(key)
		err := kafkaadmin.SetLinkSetting(r.link, key, texts, time.Now().UTC())
		if key == "from" && strings.HasPrefix(strings.TrimSpace(cmp.Or(texts...)), "-") {
			err = errors.New("a time ago would differ each time: expected start, end or a date")
		}
		if err != nil {
			o.fail(key, "%s: %v", key, err)
		}
		r.settings[key] = value{text: list(kafkaadmin.LinkSettings(*r.link)[key]), at: p.place(o.at(key))}
	}
	if err := r.link.Check(); err != nil && len(p.errs) == mistakes {
		p.fail(e.key, "%s: %s", r, errcode.Text(err))
	}
}

// addLink adds a link that the cluster has. Its settings that have their defaults are implied, so that files need not repeat them.
func (all resources) addLink(l mirror.Link) {
	r := all.add(Link, l.Name)
	r.link = &l
	for key, texts := range kafkaadmin.LinkSettings(l) {
		isNeeded := key == "topics" && !l.CopiesTenants()
		r.settings[key] = value{text: list(texts), implied: !isNeeded && slices.Equal(texts, linkDefaults[key])}
	}
	for key, text := range l.Configs {
		text, _ = canonical(Link, key, text) // What the cluster has is valid there.
		r.settings[key] = value{text: text}
	}
}

// newLinks returns the links that a plan creates. Those that it deletes make no room for them, because deletions come last.
func newLinks(planned []Change) (links []mirror.Link) {
	for _, c := range planned {
		if c.Kind == Link && c.Action == Create {
			links = append(links, *c.resource.link)
		}
	}
	return links
}

// leaveMirrors keeps a plan from pruning the topics that declared links have created, also once those are promoted. It takes them out
// of live, the cluster's resources, and says why for each.
func (t Target) leaveMirrors(ctx context.Context, m *Manifest, live resources) (left []string, err error) {
	if len(m.manages[Topic]) == 0 || len(m.declared.of(Link)) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	mirrors, _, err := t.Admin.Mirrors(ctx, "")
	for _, topic := range mirrors {
		if key := (id{Topic, topic.Name}); m.declared[id{Link, topic.Link}] != nil && live[key] != nil && m.declared[key] == nil {
			delete(live, key)
			left = append(left, fmt.Sprintf("the link %s has made it: topic %s", topic.Link, topic.Name))
		}
	}
	return left, err
}

// link makes one change of a link, or only checks it. It changes only the planned settings, so that the others stay as the cluster has
// them. A check also asks the source if the change is about how to reach it, or about what to copy.
func (r run) link(ctx context.Context, c *Change) error {
	link := kafkaadmin.NewLink(c.Name)
	if c.Action != Create {
		old, _, err := r.Admin.Link(ctx, c.Name)
		link = old.Link
		if err == nil && c.Action == Delete {
			err = kafkaadmin.CheckNothingLeftBehind(old)
		}
		if err != nil {
			return err
		}
	}
	if c.Action == Delete {
		return r.Admin.ChangeLink(ctx, mirror.DeleteLink, link, r.checkOnly)
	}
	wanted := kafkaadmin.LinkSettings(*c.resource.link)
	configs := map[string]string{}
	maps.Copy(configs, link.Configs)
	for _, s := range c.Settings {
		if texts, own := wanted[s.Key]; own {
			_ = kafkaadmin.SetLinkSetting(&link, s.Key, texts, time.Now()) // The parser has checked it.
		} else {
			configs[s.Key] = s.value
			if s.To == nil {
				delete(configs, s.Key)
			}
		}
	}
	link.Configs = configs
	if r.checkOnly && r.created[id{Tenant, link.Tenant}] {
		return nil // It cannot be checked yet.
	}
	action := map[bool]mirror.Action{true: mirror.CreateLink, false: mirror.AlterLink}[c.Action == Create]
	dials := slices.ContainsFunc(c.Settings, func(s Setting) bool { return s.Key == "source" || s.Key == "credentials" })
	if err := r.Admin.ChangeLink(ctx, action, link, r.checkOnly); err != nil || !r.checkOnly {
		return err
	}
	selects := slices.ContainsFunc(c.Settings, func(s Setting) bool { return strings.HasSuffix(s.Key, "topics") })
	if (dials || selects) && !c.resource.acceptsCollisions {
		objection := r.Admin.CheckLinkSchemas(ctx, link)
		if objection.Refusal != nil {
			return objection.Refusal
		}
		if objection.Warning != nil {
			r.warn(c.resource.at.errorf("%s: %w", c.resource, objection.Warning))
		}
	}
	selectsTenants := slices.ContainsFunc(c.Settings, func(s Setting) bool { return strings.HasSuffix(s.Key, "tenants") })
	if !dials && !selectsTenants {
		return nil
	}
	return r.checkLink(ctx, link)
}

// checkLink asks the source what a link would copy. It fails if the files create a tenant or a topic of the same name: those are
// created before the link, which then could not copy them.
func (r run) checkLink(ctx context.Context, link mirror.Link) error {
	round, err := r.Admin.CheckLink(ctx, link)
	for _, t := range round.Tenants {
		if r.created[id{Tenant, t.Name}] {
			return fmt.Errorf("it cannot copy tenant %q, which the files would create first: remove the tenant, or exclude it", t.Name)
		}
	}
	for _, t := range round.Topics {
		if link.Tenant == "" && r.created[id{Topic, t.Topic}] {
			return fmt.Errorf("it cannot mirror topic %q, which the files would create first: remove the topic, or exclude it", t.Topic)
		}
	}
	return err
}
