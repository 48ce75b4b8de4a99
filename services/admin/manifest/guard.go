package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A plan removes what the files manage and do not declare. So a file that is cut short, or a line that is lost, can delete records or
// lift a protection. This file looks at a finished plan for such accidents, and for settings that would not do what their author
// expects. It also measures what a plan destroys.
//
// The changes of a plan are Planned if they are to be made. The action Unset returns settings that the files leave out to their
// defaults.

// doubt is a sign that a part of the files is missing by accident. People also write such files on purpose, so a doubt stops only
// a plan that destroys something which the missing part may have kept.
type doubt struct {
	at   Place
	text string
	// about, if set, is a resource that the files declare without any settings. That is usual, so the doubt counts only if the plan
	// unsets settings of that resource.
	about id
}

// Objections are what stands against a plan.
type Objections struct {
	// Refusal lists why the plan must not be carried out.
	Refusal  error
	Warnings []error
	// Readings say how those of the planned values were read that may be a surprise.
	Readings []string
}

// Guard returns what stands against a plan. Above all, it keeps what the files do not say from destroying records, or from lifting a
// protection.
func (t Target) Guard(ctx context.Context, m *Manifest, changes []Change) (v Objections) {
	var refusals []error
	removes := slices.ContainsFunc(changes, func(c Change) bool { return c.Status == Planned && c.Action.Removes() })
	for _, d := range m.doubts {
		unsets := func(c Change) bool {
			return c.Status == Planned && c.Action == Unset && c.resource.asWritten().id == d.about
		}
		switch {
		case d.about != id{} && !slices.ContainsFunc(changes, unsets):
		case removes || t.losesBy(ctx, changes, d.at):
			refusals = append(refusals, d.at.errorf("%s", d.text))
		default:
			v.Warnings = append(v.Warnings, d.at.errorf("%s", d.text))
		}
	}
	for _, c := range changes {
		lifts := func(s Setting) bool {
			return s.Key == string(configdef.DeletionProtectionEnable) && s.To == nil && *s.From == "true"
		}
		if c.Status == Planned && c.Action == Unset && slices.ContainsFunc(c.Settings, lifts) {
			const text = "%s has %s=true, which its file leaves out: write it there, as true to keep the protection or as false to lift it"
			refusals = append(refusals, c.resource.at.errorf(text, c.resource, configdef.DeletionProtectionEnable))
		}
		if c.Kind == ACL && c.Action == Create && m.leavesToOthers(c.resource) {
			const text = "%s is outside what these files manage, so files that manage its principal may prune it"
			v.Warnings = append(v.Warnings, c.resource.at.errorf(text, c.resource))
		}
	}
	superseded := lists.Pick(m.declared.of(Schema), func(r *resource) (error, bool) { return r.superseded, r.superseded != nil })
	v.Warnings = slices.Concat(v.Warnings, m.nameWarnings, superseded)
	v.Warnings = append(v.Warnings, t.withoutEffect(ctx, m, changes)...)
	v.Warnings = append(v.Warnings, t.lastingTierings(ctx, m, changes)...)
	for _, objection := range t.unmatched(ctx, m, changes) {
		if objection.Refusal != nil {
			refusals = append(refusals, objection.Refusal)
		} else {
			v.Warnings = append(v.Warnings, objection.Warning)
		}
	}
	v.Readings = lists.Flat(changes, Change.readings)
	v.Refusal = errors.Join(append(refusals, t.checkUnsets(ctx, m, changes), t.checkOpening(ctx, changes))...)
	return v
}

func (c Change) readings() []string {
	return lists.Pick(c.Settings, func(s Setting) (string, bool) {
		v := c.resource.settings[s.Key]
		return v.at.String() + ": " + v.reading, v.reading != ""
	})
}

// unmatched returns the objections to planned quotas and ACLs that would match no client, each objection once.
func (t Target) unmatched(ctx context.Context, m *Manifest, changes []Change) (all []kafkaadmin.Objection) {
	set := lists.Filter(changes, func(c Change) bool { return (c.Kind == ACL || c.Kind == Quota) && !c.Action.Removes() })
	if len(set) == 0 {
		return nil
	}
	names := t.Admin.NameCheck(ctx, lists.Map(m.declared.of(User), (*resource).owner)...)
	declared := lists.Map(m.declared.of(ACL), func(r *resource) kafkaadmin.ACL { return r.acl })
	seen := map[string]bool{}
	for _, c := range set {
		r := c.resource
		objection := names.Quota(r.entity)
		if c.Kind == ACL {
			objection = names.ACL(r.acl, declared...)
		}
		text := fmt.Sprint(objection.Refusal, objection.Warning)
		switch {
		case seen[text]:
		case objection.Refusal != nil:
			all = append(all, kafkaadmin.Objection{Refusal: r.at.errorf("%w", objection.Refusal)})
		case objection.Warning != nil && c.isNew:
			all = append(all, kafkaadmin.Objection{Warning: r.at.errorf("%w", objection.Warning)})
		}
		seen[text] = true
	}
	added := lists.Pick(set, func(c Change) (kafkaadmin.ACL, bool) { return c.resource.acl, c.Kind == ACL })
	return append(all, t.Admin.CheckHosts(ctx, added...))
}

// checkOpening refuses to delete the last permission on a resource if allow.everyone.if.no.acl.found would then open it to everybody.
// It passes over the ACLs of topics that the plan deletes too.
func (t Target) checkOpening(ctx context.Context, changes []Change) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	planned := func(kind Kind, action Action) []Change {
		return lists.Filter(changes, func(c Change) bool { return c.Status == Planned && c.Kind == kind && c.Action == action })
	}
	goes := map[string]bool{}
	for _, c := range planned(Topic, Delete) {
		goes[c.Name] = true
	}
	deleted := lists.Pick(planned(ACL, Delete), func(c Change) (kafkaadmin.ACL, bool) {
		r := c.resource.acl
		isOnTopic := r.ResourceType == kmsg.ACLResourceTypeTopic && r.Pattern == kmsg.ACLResourcePatternTypeLiteral
		return r, !isOnTopic || !goes[tenant.PrefixOfPrincipal(r.Principal).Add(r.ResourceName)]
	})
	return t.Admin.CheckOpening(ctx, deleted, lists.Map(planned(ACL, Create), func(c Change) kafkaadmin.ACL { return c.resource.acl }))
}

// Remains says what the users keep whose passwords were removed.
func (t Target) Remains(ctx context.Context, changes []Change) (all []tenantname.Text) {
	for _, c := range changes {
		switch {
		case c.Kind != User || c.Status != Done:
		case c.Action == Delete:
			all = append(all, t.Admin.Remains(ctx, c.Name))
		case c.Action == Unset:
			all = append(all, t.Admin.Remains(ctx, c.Name, sortedKeys(c.resource.settings)...))
		}
	}
	return all
}

// withoutEffect reports the planned configs that the cluster will not act on.
func (t Target) withoutEffect(ctx context.Context, m *Manifest, changes []Change) []error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	planned := alterations(changes, everySetting)
	for _, c := range changes {
		if c.Status == Planned && c.Action == Create {
			planned = append(planned, lists.Map(c.Settings, c.alteration)...)
		}
	}
	return lists.Map(t.Admin.WithoutEffect(ctx, planned), func(c kafkaadmin.IgnoredConfig) error {
		return m.declared[id{Kind(c.Resource.Kind), c.Resource.Name}].settings[c.Key].at.errorf("%s", c)
	})
}

// lastingTierings warns of each topic for which the plan turns tiering on in a way that cannot be undone.
func (t Target) lastingTierings(ctx context.Context, m *Manifest, changes []Change) []error {
	return lists.Map(t.Admin.LastingTierings(ctx, alterations(changes, everySetting)), func(topic kafkaadmin.LastingTiering) error {
		var at Place
		if r := m.declared[id{Topic, string(topic)}]; r != nil {
			at = r.at
		}
		return at.errorf("%s", topic)
	})
}

// losesBy reports whether the value in one line of a file makes a topic lose records.
func (t Target) losesBy(ctx context.Context, changes []Change, line Place) bool {
	there := func(c Change, s Setting) bool { return c.resource.settings[s.Key].at == line }
	losses, err := t.configLosses(ctx, nil, alterations(changes, there))
	return len(losses) > 0 || err != nil
}

// checkUnsets refuses to return a config to a default that keeps fewer records.
func (t Target) checkUnsets(ctx context.Context, m *Manifest, changes []Change) error {
	sets := alterations(changes, func(c Change, _ Setting) bool { return c.Action == Update })
	unsets := alterations(changes, func(c Change, _ Setting) bool { return c.Action == Unset })
	losses, err := t.configLosses(ctx, sets, unsets)
	errs := []error{err}
	for _, l := range losses {
		var at Place
		if r := m.declared[id{Topic, l.Topic}]; r != nil {
			at = r.at
		}
		keys := lists.Pick(unsets, func(c kafkaadmin.Alteration) (string, bool) { return c.Name, c.Concerns(l.Topic) })
		const text = "the files leave out %s, so topic %q may lose records: %s; write the value that you want"
		errs = append(errs, at.errorf(text, strings.Join(keys, ", "), l.Topic, l.Cause))
	}
	return errors.Join(errs...)
}

// Cost measures the records and offsets that the planned changes destroy.
func (t Target) Cost(ctx context.Context, changes []Change) (kafkaadmin.Cost, error) {
	losses, err := t.configLosses(ctx, nil, alterations(changes, everySetting))
	for _, c := range changes {
		if c.Status == Planned && c.Kind == Topic && c.Action == Delete {
			losses = append(losses, kafkaadmin.Deletions(c.Name)...)
		}
	}
	cost := t.Admin.Cost(ctx, losses...)
	resolve := t.Admin.ResolveName(ctx)
	unshared := map[string][]string{}
	for _, c := range changes {
		if c.Status == Planned && c.Kind == Share && c.Action == Delete {
			reader, _, _ := strings.Cut(c.Name, "/")
			topic, unresolved := resolve(tenantname.Topic, c.resource.settings[tenant.SharedTopicKey].text)
			err = errors.Join(err, unresolved)
			unshared[reader] = append(unshared[reader], topic)
		}
	}
	for _, reader := range sortedKeys(unshared) {
		cost = cost.Plus(t.Admin.UnshareCost(ctx, reader, unshared[reader]...))
	}
	return cost, err
}

func (t Target) configLosses(ctx context.Context, given, altered []kafkaadmin.Alteration) ([]kafkaadmin.Loss, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	losses, err := t.Admin.ConfigLosses(ctx, given, altered)
	if err != nil {
		return losses, fmt.Errorf("find the topics that inherit a changed default: %w", err)
	}
	return losses, nil
}

func everySetting(Change, Setting) bool { return true }

// alterations returns the chosen ones of the settings that are planned for existing resources.
func alterations(changes []Change, chosen func(Change, Setting) bool) (all []kafkaadmin.Alteration) {
	for _, c := range changes {
		for _, s := range c.Settings {
			if c.Status != Planned || c.Action != Update && c.Action != Unset || !chosen(c, s) {
				continue
			}
			all = append(all, c.alteration(s))
		}
	}
	return all
}

func (c Change) alteration(s Setting) kafkaadmin.Alteration {
	change := kafkaadmin.ConfigChange{Name: s.Key, Value: s.value}
	if s.To == nil {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	return kafkaadmin.Alteration{Resource: kafkaadmin.Resource{Kind: string(c.Kind), Name: c.Name}, ConfigChange: change}
}
