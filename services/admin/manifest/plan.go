package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Action is what a change does.
type Action string

// The actions. Unset returns settings of a declared resource to their defaults.
const (
	Create Action = "create"
	Update Action = "update"
	Unset  Action = "unset"
	Delete Action = "delete"
)

// Removes reports whether the action needs Options.Prune.
func (a Action) Removes() bool { return a == Unset || a == Delete }

// Status is how far a change has come.
type Status string

// The statuses. Kept is that of a removal without Options.Prune; Failed changes may or may not have been made.
const (
	Planned Status = "planned"
	Kept    Status = "kept"
	Done    Status = "done"
	Failed  Status = "failed"
)

// Change is one difference between the files and the cluster. Its JSON is a contract.
type Change struct {
	Action   Action    `json:"action"`
	Kind     Kind      `json:"kind"`
	Name     string    `json:"name"`
	Settings []Setting `json:"settings"`
	// Source is the file and line that declare the resource.
	Source string `json:"source,omitempty"`
	Status Status `json:"status"`

	// resource is the declared one, or for Delete the cluster's.
	resource *resource
	// isNew means that the cluster has nothing of the resource. Unlike Create, it also holds for a resource that consists only of settings,
	// such as a quota, whose first values are an Update.
	isNew bool
}

// ShownName is Name for people.
func (c Change) ShownName(t *tenantname.Tenants) string {
	switch r := c.resource; {
	case r.awaits != "":
		return c.Name
	case c.Kind == Quota:
		return r.entity.Show(t)
	case c.Kind == ACL:
		shown := r.acl
		shown.Principal, shown.ResourceName = tenantname.Principal(shown.Principal).Show(t), shown.Resource().Show(t)
		return aclName(shown)
	}
	return tenantname.Name(c.Name).Show(t)
}

// Setting is the change of one value. From and To are nil where it is not set, and have units where that is exact.
type Setting struct {
	Key  string  `json:"key"`
	From *string `json:"from"`
	To   *string `json:"to"`

	// value is what the cluster is sent.
	value string
}

// hidden stands for a secret in a plan.
const hidden = "[hidden]"

func shown(key string, v value) *string {
	if v.secret != nil {
		return new(hidden)
	}
	return new(units.Readable(key, v.text))
}

// Options say what a plan may do.
type Options struct {
	// Prune removes what the files manage and do not declare.
	Prune bool
	// UpdateSecrets sets all passwords and secret configs again, since a cluster cannot tell whether they differ.
	UpdateSecrets bool
}

// Plan returns what differs, in the order in which it would be changed. The error lists what cannot be changed. Spared
// says why some resources are not pruned, although the files manage their names.
func (t Target) Plan(ctx context.Context, m *Manifest, o Options) (changes []Change, spared []string, err error) {
	if err := t.resolveNames(ctx, m); err != nil {
		return nil, nil, err
	}
	live := resources{}
	for _, kind := range Kinds() {
		s := selection{names: map[string]bool{}}
		for owner, claimed := range m.claims {
			if owner.kind == kind {
				s.names[owner.name] = claimed
			}
		}
		declared := m.declared.of(kind)
		for _, r := range declared {
			s.names[r.name] = true
			if tenant.PrefixOfPrincipal(r.acl.Principal) != "" && r.awaits == "" {
				s.tenantACLs = append(s.tenantACLs, r.acl)
			}
		}
		if patterns := m.manages[kind]; len(patterns) > 0 {
			s.matches = matcher(kind, patterns)
		}
		if len(s.names) == 0 && s.matches == nil {
			continue
		}
		// If the files neither declare nor manage the kind, it is read only for a claim, such as that on all ACLs of a user. A cluster
		// that lacks the kind altogether, as one without an authorizer does, is then no error.
		isRequired := len(declared) > 0 || s.matches != nil
		if err := t.read(ctx, live, kind, s); err != nil && (isRequired || !absent(err)) {
			return nil, nil, err
		}
	}
	spared, err = t.leaveMirrors(ctx, m, live)
	if err != nil {
		return nil, nil, fmt.Errorf("read the cluster's mirrors: %w", err)
	}
	copied, err := t.leaveCopiedTenants(ctx, m, live)
	if err != nil {
		return nil, nil, err
	}
	spared = slices.Concat(spared, copied, m.leaveOthersACLs(live))
	t.precheckReplicas(ctx, m.declared, live)
	refused := t.matchSchemas(ctx, m.declared, live)
	changes, err = diff(m.declared, live, o)
	loses := func(c Change) bool {
		losses, err := t.configLosses(ctx, nil, alterations([]Change{c}, everySetting))
		return len(losses) > 0 || err != nil
	}
	return orderDefaults(changes, loses), spared, errors.Join(err, refused)
}

// precheckReplicas takes account of replication factors that the balancer has been asked for and has not reached. Say a topic has 3 replicas,
// an interrupted run has asked for 5, and the file says 3 again. The topic seems to match its file, but would go on to 5. So its live value
// becomes 5, and the plan asks for 3. Only an operator may ask the balancer, and a plan must not wait long for controllers that are away.
func (t Target) precheckReplicas(ctx context.Context, declared, live resources) {
	ctx, cancel := context.WithTimeout(ctx, min(t.Timeout, 5*time.Second))
	defer cancel()
	if _, may := t.Admin.MayDescribeCluster(ctx); !may { // Each plan would put a denial into the audit log.
		return
	}
	status, _ := t.Admin.Balancer(ctx, nil, 1)
	for name, target := range status.Targets {
		want := declared[id{Topic, name}]
		have := live[id{Topic, name}]
		if want != nil && have != nil && have.settings[replicasKey].text == want.settings[replicasKey].text {
			have.settings[replicasKey] = value{text: strconv.Itoa(target)}
		}
	}
}

// matcher tests the owners of resources. As in ACLs themselves, the pattern of a principal may leave out "User:".
func matcher(kind Kind, patterns []string) func(string) bool {
	patterns = slices.Clone(patterns)
	for i, p := range patterns {
		if kind == ACL && p != "*" {
			patterns[i] = kafkaadmin.Principal(p)
		}
	}
	return kafkaadmin.Wildcards(patterns)
}

// diff compares all that is declared with what the cluster has of that, and of what the files manage.
func diff(declared, live resources, o Options) ([]Change, error) {
	declared.rankDenials(-1)
	live.rankDenials(1)
	var changes, removals []Change
	var errs []error
	for _, kind := range Kinds() {
		var removed []Change
		for _, want := range declared.of(kind) {
			set, unset := compare(want, live[want.id], o)
			errs = append(errs, set.check(live[want.id]))
			if set.Action == Create || len(set.Settings) > 0 {
				changes = append(changes, set)
			}
			if len(unset.Settings) > 0 {
				removed = append(removed, unset)
			}
		}
		for _, have := range live.of(kind) {
			if declared[have.id] != nil || (kind.onlyConfigs() && len(have.settings) == 0) {
				continue
			}
			_, unset := compare(&resource{id: have.id}, have, o)
			removed = append(removed, Change{Action: Delete, Kind: kind, Name: have.name, Settings: unset.Settings, Status: unset.Status, resource: have})
			if o.Prune && have.undeletable != "" {
				errs = append(errs, have.at.errorf("%s is not in the files, but cannot be deleted: %s", have, have.undeletable))
			}
		}
		removals = append(removed, removals...) // Kinds are removed in the reverse of the order in which they are created.
	}
	return append(changes, removals...), errors.Join(errs...)
}

// rankDenials sorts the ACLs that deny before the others with the rank -1, and after them with 1. A plan creates them first and deletes them
// last, so that while it is applied nobody has more rights than before or after.
func (all resources) rankDenials(rank int) {
	for _, r := range all {
		if r.acl.Permission == kmsg.ACLPermissionTypeDeny {
			r.rank = rank
		}
	}
}

// compare returns what must be set, and what the cluster has beyond that. Have is nil if the cluster lacks the resource.
func compare(want, have *resource, o Options) (set, unset Change) {
	set = Change{Action: Update, Kind: want.kind, Name: want.name, Source: want.at.String(), Status: Planned, resource: want}
	unset = set
	unset.Action = Unset
	if !o.Prune {
		unset.Status = Kept
	}
	set.isNew = have == nil || (want.kind.onlyConfigs() && len(have.settings) == 0)
	if have == nil {
		have = &resource{}
		if !want.kind.onlyConfigs() {
			set.Action = Create
		}
	}
	for _, key := range sortedKeys(want.settings) {
		to := want.settings[key]
		from, isSet := have.settings[key]
		secret := cmp.Or(to.secret, want.password)
		if want.kind == User && to.text == "" {
			to.text = cmp.Or(from.text, strconv.Itoa(minIterations))
		}
		// A broker hides the values of configs that it does not know, so those only count as set, like secrets.
		same := isSet && (from.text == to.text || from.secret != nil || to.secret != nil)
		isReadableSecret := secret != nil && secret.hasSource()
		isHiddenByBroker := secret == nil && from.secret != nil
		again := o.UpdateSecrets && (isReadableSecret || isHiddenByBroker)
		if s := (Setting{Key: key, To: shown(key, to), value: to.text}); !same || again {
			if isSet {
				s.From = shown(key, from)
			}
			set.Settings = append(set.Settings, s)
		}
	}
	for _, key := range sortedKeys(have.settings) {
		_, wanted := want.settings[key]
		if !wanted && !have.settings[key].implied && !setByTools(want.kind, key) && !isShape(want.kind, key) {
			unset.Settings = append(unset.Settings, Setting{Key: key, From: shown(key, have.settings[key])})
		}
	}
	return set, unset
}

// check finds the mistakes that a cluster would accept or not be asked about.
func (c Change) check(have *resource) error {
	r := c.resource
	if c.Kind == Node && have == nil {
		return r.at.errorf("there is no live node %s", r.name)
	}
	var errs []error
	for _, s := range c.Settings {
		v := r.settings[s.Key]
		secret := cmp.Or(v.secret, r.password)
		switch {
		case secret != nil && !secret.hasSource():
			what := s.Key
			if c.Kind == User {
				what = "password"
			}
			advice := cmp.Or(secret.advice, "add "+what+": {env: NAME} or {file: PATH}")
			errs = append(errs, v.at.errorf("%s must be set for %s: %s", what, r, advice))
		case c.Kind == Topic && s.Key == partitionsKey && s.From != nil && atoi(s.value) < atoi(*s.From):
			errs = append(errs, v.at.errorf("%s has %s partitions, and can never have fewer: write %[2]s, or copy it to a new topic", r, *s.From))
		case s.From == nil:
			if near := misspelled(c.Kind, s.Key); near != "" {
				errs = append(errs, v.at.errorf("%s: unknown config %.100q, did you mean %s?", r, s.Key, near))
			}
		}
	}
	return errors.Join(errs...)
}

// misspelled returns the config that an unknown key is close to. A key that is close to none may be another broker's.
func misspelled(kind Kind, key string) string {
	resource := configResource(kind)
	if resource == 0 || definition(kind, key) != nil || (resource == configdef.BrokerResource && configdef.KnownBrokerName(key)) {
		return ""
	}
	return spelling.Nearest(key, lists.Map(configdef.All(resource), func(d configdef.Def) string { return d.Name }))
}

// atoi is for numbers that have been checked.
func atoi(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
