package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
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
	// created has what the plan creates, while it is only checked.
	created map[id]bool
	// warn gets what could not be checked.
	warn func(error)
}

// singly has the kinds of which a request changes only one resource.
var singly = map[Kind]func(run, context.Context, *Change) error{
	Tenant: run.tenant, Schema: run.schema, User: run.user, Quota: run.quota, Link: run.link, Policy: run.policy, Share: run.share,
}

// Check has the cluster validate a plan as far as it can without changing anything. With a nil readSecret, secrets are left out,
// so that a preview needs none. A check that could not be made goes to warn.
func (t Target) Check(ctx context.Context, changes []Change, readSecret ReadSecret, warn func(error)) error {
	// The cluster cannot validate these kinds, so it would refuse them only after the changes before them were made.
	ofOperator := func(c Change) bool {
		return c.Status == Planned && (c.Kind == Tenant || c.Kind == Policy || c.Kind == Share)
	}
	if i := slices.IndexFunc(changes, ofOperator); i >= 0 && t.isTenant(ctx) {
		return changes[i].resource.at.errorf("%s: only the cluster's operator can change it, and this user belongs to a tenant", changes[i].resource)
	}
	r := run{Target: t, readSecret: readSecret, checkOnly: true, created: map[id]bool{}, warn: warn}
	for _, c := range changes {
		r.created[c.resource.id] = r.created[c.resource.id] || c.Action == Create
	}
	// The cluster cannot check what belongs to a tenant that it lacks yet. A user's check only reads the password.
	checkable := lists.Filter(changes, func(c Change) bool { return c.resource.awaits == "" || c.Kind == User })
	var errs []error
	for _, batch := range batches(checkable) {
		refused, err := r.send(ctx, batch)
		errs = append(errs, withPlaces(batch, refused), err)
		if err != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// Apply carries out a plan and sets the status of its changes. It stops after the first request that fails, because later changes
// may rest on it. Applying the files again continues from there.
func (t Target) Apply(ctx context.Context, changes []Change, readSecret ReadSecret, progress func(done int)) error {
	r := run{Target: t, readSecret: readSecret}
	done := 0
	for _, batch := range batches(changes) {
		if err := t.resolveAwaited(ctx, batch); err != nil {
			return err
		}
		refused, err := r.send(ctx, batch)
		for _, c := range batch {
			c.Status = Done
			if err != nil || refused[c.Name] != nil {
				c.Status = Failed
			}
		}
		if err := errors.Join(withPlaces(batch, refused), err); err != nil {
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
			text := "the cluster accepted the changes, but %s still differs"
			if changes[i].Action == Create {
				text = "the cluster accepted the changes, but does not show %s; check that this user may describe it"
			}
			err = changes[i].resource.at.errorf(text, changes[i].resource)
		}
		if err == nil || time.Since(began) > t.Timeout || lifecycle.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// batches groups the planned changes that one request can make.
func batches(changes []Change) (all [][]*Change) {
	for i := range changes {
		c := &changes[i]
		last := len(all) - 1
		if c.Status != Planned {
			continue
		}
		if last < 0 || !canJoin(all[last], c) {
			all = append(all, nil)
			last++
		}
		all[last] = append(all[last], c)
	}
	return all
}

// canJoin reports whether a change can be in one request with a batch. ACLs that allow and ACLs that deny stay apart, which keeps the
// order that rankDenials has given them.
func canJoin(batch []*Change, c *Change) bool {
	if singly[c.Kind] != nil || len(batch) == namesPerRequest {
		return false
	}
	first := batch[0]
	return first.Kind == c.Kind && first.Action == c.Action && first.resource.acl.Permission == c.resource.acl.Permission
}

// withPlaces puts a file and line before each refusal: those of the setting whose key the error's text has, or else those of the resource. The
// longest key wins, since an error about local.retention.ms also contains retention.ms.
func withPlaces(batch []*Change, refused kafkaadmin.Refusals) error {
	var errs []error
	for _, c := range batch {
		if err := refused[c.Name]; err != nil {
			at := c.resource.at
			longest := 0
			for _, s := range c.Settings {
				if v := c.resource.settings[s.Key]; len(s.Key) > longest && strings.Contains(err.Error(), s.Key) {
					at = cmp.Or(v.at, at)
					longest = len(s.Key)
				}
			}
			errs = append(errs, at.errorf("%w", err))
		}
	}
	return errors.Join(errs...)
}

// send makes or checks the changes of one batch.
func (r run) send(ctx context.Context, batch []*Change) (refused kafkaadmin.Refusals, err error) {
	step, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	switch c := batch[0]; {
	case singly[c.Kind] != nil:
		if err := singly[c.Kind](r, step, c); err != nil {
			refused = kafkaadmin.Refusals{c.Name: fmt.Errorf("%s: %w", c.resource, err)}
		}
	case c.Kind == ACL:
		err = r.acls(step, batch)
	case c.Kind == Topic && c.Action == Create:
		refused, err = r.createTopics(step, batch)
	case c.Kind == Topic && c.Action == Delete:
		err = r.deleteTopics(step, batch)
	default:
		// Replicas are added before min.insync.replicas may rise, and removed after it has fallen.
		err = r.replicas(ctx, batch, 1)
		if err == nil {
			refused, err = r.configs(ctx, batch)
		}
		if err == nil && len(refused) == 0 {
			err = r.replicas(ctx, batch, -1)
		}
	}
	if err != nil {
		return refused, err
	}
	return refused, ctx.Err()
}

// replicas changes the replication factors of a batch in one direction: with 1 those that rise, and with -1 those that fall.
func (r run) replicas(ctx context.Context, batch []*Change, direction int) error {
	wanted := map[string]int{}
	for _, c := range batch {
		for _, s := range c.Settings {
			if c.Kind == Topic && s.Key == replicasKey && cmp.Compare(atoi(s.value), atoi(*s.From)) == direction {
				wanted[c.Name] = atoi(s.value)
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := r.SetReplicas(ctx, wanted, r.checkOnly); err != nil {
		return fmt.Errorf("change the replicas of %.200s: %w", strings.Join(sortedKeys(wanted), ", "), err)
	}
	return nil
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
	_, refused, err = r.Admin.CreateEach(ctx, specs, r.checkOnly)
	return refused, err
}

func (r run) deleteTopics(ctx context.Context, batch []*Change) error {
	if r.checkOnly {
		return nil
	}
	_, err := r.Admin.DeleteTopics(ctx, lists.Map(batch, func(c *Change) string { return c.Name })...)
	return err
}

// configs sets and unsets configs, and adds partitions.
func (r run) configs(ctx context.Context, batch []*Change) (kafkaadmin.Refusals, error) {
	refused := kafkaadmin.Refusals{}
	changes := map[string][]kafkaadmin.ConfigChange{}
	for _, c := range batch {
		for _, s := range c.Settings {
			var err error
			// The cases below clear the name of a change that is not to be sent as a config.
			change := kafkaadmin.ConfigChange{Name: s.Key, Value: s.value}
			switch secret := c.resource.settings[s.Key].secret; {
			case s.To == nil:
				change.Op = kmsg.IncrementalAlterConfigOpDelete
			case isShape(c.Kind, s.Key):
				change.Name = ""
				if s.Key == partitionsKey {
					err = r.step(ctx, func(ctx context.Context) error {
						return r.Admin.GrowTopic(ctx, c.Name, int32(atoi(s.value)), r.checkOnly)
					})
				}
			case s.Key == configdef.DeadLetterTopicConfig && r.created[id{Topic, tenant.PrefixOf(c.Name).Add(s.value)}],
				secret != nil && r.readSecret == nil:
				change.Name = "" // It cannot be checked yet: the plan has still to create that topic, or secrets are not being read.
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
		maps.Copy(refused, more)
		return err
	})
}

func (r run) acls(ctx context.Context, batch []*Change) (err error) {
	rules := lists.Map(batch, func(c *Change) kafkaadmin.ACL { return c.resource.acl })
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
		values[s.Key] = nil
		if s.To != nil {
			limit, _ := strconv.ParseFloat(s.value, 64) // The parser has checked it.
			values[s.Key] = &limit
		}
	}
	return r.Admin.AlterQuotas(ctx, c.resource.entity, values, r.checkOnly)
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
	if err != nil || r.checkOnly || c.Action == Delete {
		return err
	}
	return r.completeUser(ctx, c, *secret)
}

// completeUser restores a password that a change has removed as a side effect. Setting one SCRAM mechanism of a tenant's first user can end
// that user's first password for the other mechanism too. If the file declares that other mechanism, it is set as well.
func (r run) completeUser(ctx context.Context, c *Change, secret Secret) (err error) {
	for mechanism, iterations := range c.resource.settings {
		credential := kafkaadmin.Credential{User: c.Name, Mechanism: mechanism, Iterations: cmp.Or(int32(atoi(iterations.text)), kafkaadmin.DefaultIterations)}
		isChanged := slices.ContainsFunc(c.Settings, func(s Setting) bool { return s.Key == mechanism })
		if isChanged || !r.Admin.Lacks(ctx, credential) {
			continue
		}
		password := secret.text
		if password == "" && !secret.hasSource() {
			return fmt.Errorf("its first password has ended for %s too; set one with 'chancery users set'", mechanism)
		}
		if password == "" {
			password, err = r.readSecret(secret)
		}
		if err != nil {
			return err
		}
		return r.Admin.SetCredential(ctx, credential, password)
	}
	return nil
}

func (r run) tenant(ctx context.Context, c *Change) error {
	// Only a suspension is checked in advance. A tenant's other keys may depend on earlier changes, and an older cluster cannot check them.
	if r.checkOnly {
		return r.checkSuspension(ctx, c)
	}
	return r.changeTenant(ctx, c, false)
}

func (t Target) changeTenant(ctx context.Context, c *Change, dryRun bool) error {
	values := map[string][]string{}
	for _, s := range c.Settings {
		if c.Action != Delete {
			values[s.Key] = []string{s.value}
		}
	}
	action := map[Action]tenant.Action{Create: tenant.Create, Update: tenant.Alter, Unset: tenant.Alter, Delete: tenant.Delete}[c.Action]
	request, err := tenant.Request(c.Name, action.DryRun(dryRun), values)
	if err == nil {
		_, err = t.Admin.ChangeTenant(ctx, request)
	}
	return err
}

// checkSuspension asks whether the cluster can enforce the suspension that a change sets.
func (r run) checkSuspension(ctx context.Context, c *Change) error {
	i := slices.IndexFunc(c.Settings, func(s Setting) bool { return s.Key == tenant.SuspendedKey })
	if i < 0 {
		return nil
	}
	action := tenant.Alter
	if c.Action == Create {
		action = tenant.Create
	}
	request, err := tenant.Request(c.Name, action.DryRun(true), map[string][]string{tenant.SuspendedKey: {c.Settings[i].value}})
	if err == nil {
		_, err = r.Admin.ChangeTenant(ctx, request)
	}
	return err
}
