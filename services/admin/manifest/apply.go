package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ReadSecret returns the value of a secret that has a source.
type ReadSecret func(Secret) (string, error)

// run sends changes to a cluster, or only has it check them.
type run struct {
	Target
	readSecret ReadSecret
	checkOnly  bool
	// newTopics are those that the plan creates.
	newTopics map[string]bool
}

// Check has the cluster validate a plan as far as it can without changing anything. With a nil readSecret, secrets are left out,
// so that a preview needs none.
func (t Target) Check(ctx context.Context, changes []Change, readSecret ReadSecret) error {
	r := run{Target: t, readSecret: readSecret, checkOnly: true, newTopics: map[string]bool{}}
	for _, c := range changes {
		r.newTopics[c.Name] = r.newTopics[c.Name] || c.Kind == Topic && c.Action == Create
	}
	var errs []error
	for _, batch := range batches(changes) {
		refused, err := r.send(ctx, batch)
		if errs = append(errs, located(batch, refused), err); err != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// Apply carries out a plan and sets the status of its changes. It stops after the first request that fails, because later changes
// may rest on it. Applying the files again continues from there.
func (t Target) Apply(ctx context.Context, changes []Change, readSecret ReadSecret, progress func(done int)) error {
	r, done := run{Target: t, readSecret: readSecret}, 0
	for _, batch := range batches(changes) {
		refused, err := r.send(ctx, batch)
		for _, c := range batch {
			if c.Status = Done; err != nil || refused[c.Name] != nil {
				c.Status = Failed
			}
		}
		if err := errors.Join(located(batch, refused), err); err != nil {
			return err
		}
		done += len(batch)
		progress(done)
	}
	return nil
}

// Await waits until the cluster shows the changes, which Apache Kafka's brokers do a moment after their controller has made them.
func (t Target) Await(ctx context.Context, m *Manifest, prune bool) error {
	for began := time.Now(); ; {
		changes, _, err := t.Plan(ctx, m, Options{Prune: prune})
		i := slices.IndexFunc(changes, func(c Change) bool { return c.Status == Planned })
		if err == nil && i >= 0 {
			err = changes[i].resource.at.errorf("the cluster accepted the changes, but %s still differs", changes[i].resource)
		}
		if err == nil || time.Since(began) > t.Timeout || kafkaadmin.Pause(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// batches groups the planned changes that one request can make.
func batches(changes []Change) (all [][]*Change) {
	for i := range changes {
		c, last := &changes[i], len(all)-1
		if c.Status != Planned {
			continue
		}
		single := c.Kind == Tenant || c.Kind == User || c.Kind == Quota || c.Kind == Schema
		if last < 0 || single || len(all[last]) == namesPerRequest || all[last][0].Kind != c.Kind || all[last][0].Action != c.Action ||
			all[last][0].resource.acl.Permission != c.resource.acl.Permission {
			all, last = append(all, nil), last+1
		}
		all[last] = append(all[last], c)
	}
	return all
}

// located puts the line of the setting that a refusal names before it, or else that of the resource.
func located(batch []*Change, refused kafkaadmin.Refusals) error {
	var errs []error
	for _, c := range batch {
		if err := refused[c.Name]; err != nil {
			at, longest := c.resource.at, 0
			for _, s := range c.Settings {
				if v := c.resource.settings[s.Key]; len(s.Key) > longest && strings.Contains(err.Error(), s.Key) {
					at, longest = cmp.Or(v.at, at), len(s.Key)
				}
			}
			errs = append(errs, at.errorf("%w", err))
		}
	}
	return errors.Join(errs...)
}

func (r run) send(ctx context.Context, batch []*Change) (refused kafkaadmin.Refusals, err error) {
	c := batch[0]
	one := func(do func(context.Context, *Change) error) {
		refused = kafkaadmin.Refusals{}
		if err := r.step(ctx, func(ctx context.Context) error { return do(ctx, c) }); err != nil {
			refused[c.Name] = fmt.Errorf("%s: %w", c.resource, err)
		}
	}
	switch {
	case c.Kind == Tenant:
		one(r.tenant)
	case c.Kind == Schema:
		one(r.schema)
	case c.Kind == User:
		one(r.user)
	case c.Kind == Quota:
		one(r.quota)
	case c.Kind == ACL:
		err = r.step(ctx, func(ctx context.Context) error { return r.acls(ctx, batch) })
	case c.Kind == Topic && c.Action == Create:
		refused, err = r.createTopics(ctx, batch)
	case c.Kind == Topic && c.Action == Delete:
		err = r.deleteTopics(ctx, batch)
	default:
		refused, err = r.configs(ctx, batch)
	}
	return refused, cmp.Or(err, ctx.Err())
}

func (r run) createTopics(ctx context.Context, batch []*Change) (refused kafkaadmin.Refusals, err error) {
	specs := map[string]kafkaadmin.TopicSpec{}
	for _, c := range batch {
		spec := kafkaadmin.TopicSpec{Configs: map[string]string{}}
		for _, s := range c.Settings {
			switch s.Key {
			case partitionsKey:
				spec.Partitions = int32(atoi(s.value))
			case replicasKey:
				spec.ReplicationFactor = int16(atoi(s.value))
			default:
				spec.Configs[s.Key] = s.value
			}
		}
		specs[c.Name] = spec
	}
	err = r.step(ctx, func(ctx context.Context) (err error) {
		_, refused, err = r.Admin.CreateEach(ctx, specs, r.checkOnly)
		return err
	})
	return refused, err
}

func (r run) deleteTopics(ctx context.Context, batch []*Change) error {
	if r.checkOnly {
		return nil
	}
	var names []string
	for _, c := range batch {
		names = append(names, c.Name)
	}
	return r.step(ctx, func(ctx context.Context) error {
		_, err := r.Admin.DeleteTopics(ctx, names...)
		return err
	})
}

// configs sets and unsets configs, and adds partitions.
func (r run) configs(ctx context.Context, batch []*Change) (kafkaadmin.Refusals, error) {
	refused, changes := kafkaadmin.Refusals{}, map[string][]kafkaadmin.ConfigChange{}
	grow := map[bool]func(context.Context, string, int32) error{false: r.Admin.GrowTopic, true: r.Admin.CheckGrowth}[r.checkOnly]
	for _, c := range batch {
		for _, s := range c.Settings {
			var err error
			change := kafkaadmin.ConfigChange{Name: s.Key, Value: s.value}
			switch secret := c.resource.settings[s.Key].secret; {
			case s.To == nil:
				change.Op = kmsg.IncrementalAlterConfigOpDelete
			case c.Kind == Topic && s.Key == partitionsKey:
				change.Name = ""
				err = r.step(ctx, func(ctx context.Context) error { return grow(ctx, c.Name, int32(atoi(s.value))) })
			case s.Key == configdef.DeadLetterTopicConfig && r.newTopics[s.value], secret != nil && r.readSecret == nil:
				change.Name = "" // It cannot be checked yet.
			case secret != nil:
				change.Value, err = r.readSecret(*secret)
			}
			if err != nil {
				refused[c.Name] = err
			} else if change.Name != "" {
				changes[c.Name] = append(changes[c.Name], change)
			}
		}
		if refused[c.Name] != nil {
			delete(changes, c.Name)
		}
	}
	return refused, r.step(ctx, func(ctx context.Context) error {
		more, err := r.Admin.AlterConfigsOf(ctx, string(batch[0].Kind), r.checkOnly, changes)
		for name, refusal := range more {
			refused[name] = refusal
		}
		return err
	})
}

func (r run) acls(ctx context.Context, batch []*Change) (err error) {
	var rules []kafkaadmin.ACL
	for _, c := range batch {
		rules = append(rules, c.resource.acl)
	}
	switch {
	case r.checkOnly:
	case batch[0].Action == Create:
		_, err = r.Admin.CreateACLs(ctx, rules)
	default:
		err = r.Admin.DeleteACLs(ctx, rules)
	}
	if err != nil {
		return fmt.Errorf("%s ACLs: %w", batch[0].Action, err)
	}
	return nil
}

func (r run) quota(ctx context.Context, c *Change) error {
	values := map[string]*float64{}
	for _, s := range c.Settings {
		if values[s.Key] = nil; s.To != nil {
			limit, _ := strconv.ParseFloat(s.value, 64) // The parser has checked it.
			values[s.Key] = &limit
		}
	}
	if r.checkOnly {
		return r.Admin.CheckQuotas(ctx, c.resource.entity, values)
	}
	return r.Admin.AlterQuotas(ctx, c.resource.entity, values)
}

func (r run) user(ctx context.Context, c *Change) (err error) {
	secret := cmp.Or(c.resource.password, &Secret{})
	password := secret.text
	if password == "" && !c.Action.Removes() && r.readSecret != nil {
		password, err = r.readSecret(*secret)
	}
	for _, s := range c.Settings {
		credential := kafkaadmin.Credential{User: c.Name, Mechanism: s.Key, Iterations: int32(atoi(s.value))}
		switch {
		case err != nil || r.checkOnly:
		case s.To == nil:
			err = r.Admin.DeleteCredential(ctx, credential)
		default:
			err = r.Admin.SetCredential(ctx, credential, password)
		}
	}
	return err
}

func (r run) tenant(ctx context.Context, c *Change) error {
	if r.checkOnly {
		return nil
	}
	values := map[string][]string{}
	for _, s := range c.Settings {
		if c.Action != Delete {
			values[s.Key] = []string{s.value}
		}
	}
	action := map[Action]tenant.Action{Create: tenant.Create, Update: tenant.Alter, Unset: tenant.Alter, Delete: tenant.Delete}[c.Action]
	request, err := tenant.Request(c.Name, action, values)
	if err == nil {
		_, err = r.Admin.ChangeTenant(ctx, request)
	}
	return err
}
