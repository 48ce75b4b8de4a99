// Package tenant defines tenants: their settings and limits, the prefix of their names, and which connections are theirs.
//
// A tenant is stored as the configs of a resource type of its own, which services of every release replay and keep in their
// snapshots. The package must never enforce a limit or read a request.
package tenant

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/principal"
)

// Tenant is one tenant; immutable.
type Tenant struct {
	Name      string
	Prefix    Prefix
	ClusterID string
	// Listeners, ServerNames and Principals select the tenant's connections.
	Listeners, ServerNames, Principals []string
	// SuperUsers are exempt from the tenant's ACLs. They are named as the tenant names them.
	SuperUsers []string
	// ProducersRegister is nil if the cluster's schema.registry.producers.register applies.
	ProducersRegister *bool
	// Suspension is empty unless the tenant is suspended.
	Suspension Suspension
	// Limits are those in force, defaults included. Zero means no limit.
	Limits Amounts
	// Tiering has the defaults for new topics.
	Tiering TieringDefaults
	// Retention has the default retention of new topics, as configs of a topic.
	Retention map[string]string
	// Pools are the default ones unless the operator has assigned others.
	Pools Pools
	// configured are the limits that the operator has set.
	configured [LimitCount]bool
}

// The keys that the controller sets when it creates a tenant. They never change.
const (
	PrefixKey    = "prefix"
	ClusterIDKey = "cluster.id"
)

// SuperUsersKey lists the users and groups to which the tenant's ACLs do not apply.
const SuperUsersKey = "super.users"

// ClosedKey gives a tenant the state of one whose last principal was removed. It is not among the stored configs, and only Open ends it.
const ClosedKey = "closed"

// ProducersRegisterKey lets WRITE on a topic register its schemas. Gateways have a setting of the same name.
const ProducersRegisterKey = "schema.registry.producers.register"

// ActionKey holds the Action in the IncrementalAlterConfigs request that changes a tenant. The request's other
// configs are set, or removed if their value is empty.
const ActionKey = "action"

// Action is a change to a tenant.
type Action string

// The actions. Delete fails while the tenant has topics.
const (
	Create           Action = "create"
	Alter            Action = "alter"
	Delete           Action = "delete"
	DeleteWithTopics Action = "delete-with-topics"
)

// The actions that lift what the end of a claim leaves behind. Release takes the keys principals and listeners, and frees those that
// the tenant has lost. Open lets a tenant whose principals were all removed admit whom one that never had any admits.
const (
	Release Action = "release"
	Open    Action = "open"
)

// dryRunPrefix marks an action that is only checked.
const dryRunPrefix = "check-"

// DryRun returns the action that only checks this one if dryRun is set, and otherwise this one.
func (a Action) DryRun(dryRun bool) Action {
	if dryRun {
		return dryRunPrefix + a
	}
	return a
}

// ParseAction reverses DryRun.
func ParseAction(text string) (_ Action, dryRun bool) {
	text, dryRun = strings.CutPrefix(text, dryRunPrefix)
	return Action(text), dryRun
}

// HasDefault reports whether a limit is the default, because the operator has not set it.
func (t *Tenant) HasDefault(l Limit) bool { return !t.configured[l] }

// PublicConfigs returns the configs that the tenant's own clients may see.
func (t *Tenant) PublicConfigs() map[string]string {
	configs := map[string]string{ClusterIDKey: t.ClusterID}
	if t.Suspension != "" {
		configs[SuspendedKey] = string(t.Suspension)
	}
	for l := range LimitCount {
		switch {
		case t.HasDefault(l):
		case t.Limits[l] == 0:
			configs[l.Key()] = Unlimited
		default:
			configs[l.Key()] = strconv.FormatInt(t.Limits[l], 10)
		}
	}
	return configs
}

// Keys returns the keys that an operator may set.
func Keys() []string {
	var limits []string
	for l := range LimitCount {
		limits = append(limits, l.Key())
	}
	slices.Sort(limits)
	return append([]string{"listeners", "server.names", "principals", ClosedKey, SuperUsersKey, ProducersRegisterKey, SuspendedKey,
		StoragePoolKey, GatewayPoolKey, RetentionMsKey, RetentionBytesKey, TieredKey, LocalRetentionMsKey, LocalRetentionBytesKey}, limits...)
}

// CheckKeys rejects changes to keys that an operator may not set.
func CheckKeys(changes map[string]string) error {
	for key := range changes {
		if !slices.Contains(Keys(), key) {
			return fmt.Errorf("cannot set %.100q: expected one of %s", key, strings.Join(Keys(), ", "))
		}
	}
	return nil
}

const maxNameLength = 63

// CheckName reports whether a tenant can have a name.
func CheckName(name string) error {
	if name == "" || len(name) > maxNameLength || strings.Trim(name, alphabet+"-") != "" || name[0] == '-' {
		return fmt.Errorf("invalid tenant name %.100q: expected 1 to %d of a-z, 0-9 and '-', not starting with '-'", name, maxNameLength)
	}
	return nil
}

// Parse builds a tenant from its configs. With an error it still returns what it understood, since a later release may have
// written more keys.
func Parse(name string, configs map[string]string) (*Tenant, error) {
	t := &Tenant{Name: name, Limits: defaults()}
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if err := t.set(key, configs[key]); err != nil {
			errs = append(errs, fmt.Errorf("%.100q: %w", key+"="+configs[key], err))
		}
	}
	return t, errors.Join(errs...)
}

func (t *Tenant) set(key, value string) (err error) {
	switch key {
	case PrefixKey:
		t.Prefix = PrefixOf(value)
	case TieredKey, LocalRetentionMsKey, LocalRetentionBytesKey:
		err = t.Tiering.set(key, value)
	case RetentionMsKey, RetentionBytesKey:
		err = t.setRetention(key, value)
	case ClusterIDKey:
		t.ClusterID = value
	case "listeners":
		t.Listeners, err = list(strings.ToUpper(value), ",", isLabel, "listener names, such as ACME,ACME_TLS")
	case "server.names":
		t.ServerNames, err = list(strings.ToLower(value), ",", isLabel, "host names without port or wildcard, such as acme.example.com")
	case "principals":
		t.Principals, err = list(value, ";", isUser, "principals without a tenant's prefix, such as User:alice;User:bob")
		if slices.Contains(t.Principals, principal.Anonymous) {
			return errors.New("expected authenticated principals; select anonymous clients by listener or server name")
		}
	case ClosedKey:
		if value != "true" {
			return errors.New("expected true; to admit anyone on the tenant's listeners, run 'chancery tenants open'")
		}
	case SuperUsersKey:
		t.SuperUsers, err = list(value, ";", isUserOrGroup, "principals without a tenant's prefix, such as User:admin;Group:ops")
	case SuspendedKey:
		t.Suspension, err = parseSuspension(value)
	case StoragePoolKey:
		t.Pools.Storage, err = nodepool.Parse(value)
	case GatewayPoolKey:
		t.Pools.Gateway, err = nodepool.Parse(value)
	case ProducersRegisterKey:
		if value != "true" && value != "false" {
			return errors.New("expected true or false")
		}
		t.ProducersRegister = new(value == "true")
	default:
		l, ok := LimitOf(key)
		if !ok {
			return errors.New("unknown key")
		}
		t.configured[l] = true
		t.Limits[l], err = parseLimit(value)
	}
	return err
}

func list(value, separator string, valid func(string) bool, want string) (items []string, err error) {
	for item := range strings.SplitSeq(value, separator) {
		item = strings.TrimSpace(item)
		if !valid(item) {
			return nil, errors.New("expected " + want)
		}
		items = append(items, item)
	}
	return items, nil
}

func isLabel(s string) bool { return s != "" && strings.Trim(strings.ToLower(s), alphabet+"._-") == "" }

func isUser(s string) bool { return isPrincipal(s, "User:") }

func isUserOrGroup(s string) bool { return isUser(s) || isPrincipal(s, principal.GroupPrefix) }

// isPrincipal also refuses a list with commas for semicolons, which would pass for one odd name.
func isPrincipal(s, kind string) bool {
	name, ok := strings.CutPrefix(s, kind)
	isList := strings.Contains(name, ",User:") || strings.Contains(name, ","+kind)
	return ok && name != "" && name != "*" && PrefixOf(name) == "" && !isList
}
