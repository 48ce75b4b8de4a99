// Package tenants creates, alters and deletes tenants.
//
// It is pure, like package rules, which gives it the requests.
package tenants

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/controllerd/internal/policies"
	"chancery.example/chancery.git/controllerd/internal/shares"
	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A tenant is a set of configs in the metadata. It has a random prefix, under which the cluster stores the names of its topics, groups and
// users.
//
// A tenant's claims are the principals, listeners and server names by which a client is assigned to it. No two tenants have the same claim.
// Taking a claim away must never give a client more access, so two things stay on record (claims.go). First, a principal or listener that a
// tenant has lost is a former claim. User:alice, once removed from a tenant's principals, is refused instead of being let in outside all
// tenants, until a tenant claims her or the action Release frees her. Second, a tenant that has lost its last principal is closed: it
// admits only its own users, and not everybody who reaches its listener. The action Open ends that.

// Logger receives events for operators; *slog.Logger implements it.
type Logger interface {
	Info(msg string, args ...any)
}

// Rules decide on one request. All their state is in the image.
type Rules struct {
	Image *metadata.Image
	Now   time.Time
	// Node has the controller's static configs.
	Node   *configdef.Node
	Logger Logger
	// IntN and NewID are the sources of a new tenant's prefix and cluster id.
	IntN  func(n int) int
	NewID func() uuid.UUID
	// CheckDeletable returns an error for a topic that must not be deleted, such as one with deletion protection.
	CheckDeletable func(*metadata.Topic) error
	// CheckStoragePool refuses a pool of storage nodes that cannot hold the topics, or has fewer than least nodes that take replicas.
	CheckStoragePool func(pool nodepool.Name, topics iter.Seq[*metadata.Topic], least int) error
}

// Change answers a request to create, alter or delete a tenant, and returns the records to store; a dry run has none. The request is an
// IncrementalAlterConfigs with one resource, which names the tenant and the action; see tenant.ActionKey.
func (at *Rules) Change(req *kmsg.IncrementalAlterConfigsRequest) ([]metarecord.Record, kmsg.Response) {
	r := req.Resources[0]
	action, dryRun, changes := tenant.ParseRequest(r)
	records, err := at.Records(r.ResourceName, action, changes)
	if err != nil || dryRun {
		return nil, api.ErrorResponse(req, err)
	}
	at.Logger.Info("changing a tenant", "tenant", r.ResourceName, "action", action, "changes", changes)
	if action == tenant.Delete || action == tenant.DeleteWithTopics {
		at.logTenantDeletion(at.Image.Tenants().Named(r.ResourceName))
	}
	return records, api.ErrorResponse(req, nil)
}

// Records checks an action on the named tenant, and returns the records that carry it out. changes has the configs that the request sets.
func (at *Rules) Records(name string, action tenant.Action, changes map[string]string) ([]metarecord.Record, error) {
	if action == tenant.Share || action == tenant.Unshare {
		return shares.Change(at.Image, name, action, changes)
	}
	if err := tenant.CheckName(name); err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	if err := tenant.CheckKeys(changes); err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	switch t := at.Image.Tenants().Named(name); {
	case action == tenant.Create && t != nil:
		return nil, errcode.DuplicateResource.Errorf("tenant %s exists already", name)
	case action == tenant.Create:
		changes[tenant.PrefixKey] = string(at.newPrefix())
		changes[tenant.ClusterIDKey] = at.NewID().String()
		records, err := at.configureTenant(name, changes)
		if err != nil {
			return nil, err
		}
		return append(records, policies.ForNewTenant(tenant.Prefix(changes[tenant.PrefixKey]))...), nil
	// Release comes before the check that the tenant exists, because a deleted tenant leaves former claims too.
	case action == tenant.Release:
		return at.releaseClaims(name, changes)
	case t == nil:
		return nil, errcode.ResourceNotFound.Errorf("there is no tenant %s", name)
	case action == tenant.Open:
		return openTenant(t)
	case action == tenant.Alter:
		return at.configureTenant(name, changes)
	case action == tenant.Delete, action == tenant.DeleteWithTopics:
		return at.deleteTenant(t, action == tenant.DeleteWithTopics)
	}
	return nil, errcode.InvalidRequest.Errorf("unknown action %.100q on a tenant", action)
}

// newPrefix draws prefixes until it finds one that no tenant has, no deleted tenant had, and no topic begins with. The new tenant would
// otherwise inherit what is stored under it.
func (at *Rules) newPrefix() tenant.Prefix {
	for {
		p := tenant.NewPrefix(at.IntN)
		if !metadata.OfDeletedTenant(at.Image, string(p)) && at.Image.Tenants().Get(p) == nil && at.Image.TenantUsage(p)[tenant.Topics] == 0 {
			return p
		}
	}
}

// configureTenant is storeTenant for changes as people write them. It first resolves the lists of principals and super users to the form
// that is stored.
func (at *Rules) configureTenant(name string, changes map[string]string) ([]metarecord.Record, error) {
	if err := naming.ResolveTenant(at.Image, name, changes); err != nil {
		return nil, err
	}
	return at.storeTenant(name, changes)
}

// storeTenant checks a new or existing tenant as it would be after some changes of its configs. It returns the records of those configs,
// and of what follows from them: a move to another pool of gateways, former claims, the tenant's closing, and the end of a suspension.
func (at *Rules) storeTenant(name string, changes map[string]string) (records []metarecord.Record, _ error) {
	closed, isClosing := changes[tenant.ClosedKey]
	configs := map[string]string{}
	maps.Copy(configs, metadata.TenantConfigs(at.Image, name))
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		// The key "closed" asks to close the tenant, and is not stored as a config. It goes into configs only so that Parse checks its
		// value. The record that closes the tenant is added at the end.
		if key == tenant.ClosedKey {
			configs[key] = closed
			continue
		}
		if value := changes[key]; tenant.Removes(key, value) {
			delete(configs, key)
			records = append(records, metadata.TenantConfigRecord(name, key, nil))
		} else {
			configs[key] = value
			records = append(records, metadata.TenantConfigRecord(name, key, &value))
		}
	}
	if err := CheckTieringDefault(metadata.Configs(at.Image, at.Node), metadata.TenantConfigs(at.Image, name), configs); err != nil {
		return nil, err
	}
	t, err := tenant.Parse(name, configs)
	if err == nil {
		err = at.Image.Tenants().CheckClaims(t)
	}
	if err == nil {
		err = at.checkServerNames(t)
	}
	if err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	moves, err := at.changePools(t, changes)
	if err != nil {
		return nil, err
	}
	records = append(records, moves...)
	claims := at.changeClaims(at.Image.Tenants().Named(name), t)
	if isClosing {
		claims = append(claims, metadata.HadPrincipalsRecord(t.Prefix, true))
	}
	return slices.Concat(records, claims, at.noteResumption(t)), nil
}

// checkServerNames refuses a new server name, which is the host name that a tenant's clients send with TLS, if a gateway could take it for
// a broker's host name. With broker.host.prefixes=SSL:b{id}-, for example, b1-kafka.example.com stands for broker 1.
func (at *Rules) checkServerNames(t *tenant.Tenant) error {
	old := at.Image.Tenants().Named(t.Name)
	for _, name := range t.ServerNames {
		if old != nil && slices.Contains(old.ServerNames, name) {
			continue
		}
		if node, host, ok := cutHostPrefix(at.Image, name); ok {
			return fmt.Errorf("by broker.host.prefixes, the server name %s stands for broker %d at %s; choose one that begins otherwise", name, node, host)
		}
	}
	return nil
}

// CheckTieringDefault refuses a change of a tenant's or the cluster's configs that makes new topics tiered by default while tiered storage
// is off in the cluster, since the default could have no effect.
func CheckTieringDefault(node *configdef.Node, before, after map[string]string) error {
	isOn := func(configs map[string]string) bool {
		return strings.EqualFold(strings.TrimSpace(configs[tenant.TieredKey]), "true")
	}
	turnedOn := isOn(after) && !isOn(before)
	if turnedOn && !configdef.RemoteLogStorageSystemEnable.Of(node) {
		return errcode.InvalidConfig.Errorf("%s=true needs remote.log.storage.system.enable=true on the controllers.", tenant.TieredKey)
	}
	return nil
}

// noteResumption returns a record with the current time if the change ends the tenant's suspension, during which its clients were
// restricted.
func (at *Rules) noteResumption(changed *tenant.Tenant) []metarecord.Record {
	old := at.Image.Tenants().Named(changed.Name)
	wasSuspended := old != nil && old.Suspension != ""
	if !wasSuspended || changed.Suspension != "" {
		return nil
	}
	return []metarecord.Record{metadata.ResumptionRecord(changed.Prefix, at.Now)}
}

// cutHostPrefix splits a name into a broker's id and a host, if it matches the broker.host.prefixes of any gateway's listener.
func cutHostPrefix(image metadata.Reader, name string) (node int32, host string, ok bool) {
	for _, gateway := range image.Services(metadata.Gateway) {
		for _, listener := range gateway.ListenerNames() {
			l, _ := gateway.Listener(listener)
			node, host, ok = l.HostPrefix.Cut(name)
			if ok {
				return node, host, true
			}
		}
	}
	return 0, "", false
}

// deleteTenant removes all that the metadata has of a tenant. Coordinators then delete its groups and transactional ids.
func (at *Rules) deleteTenant(t *tenant.Tenant, withTopics bool) ([]metarecord.Record, error) {
	switch topics := at.Image.TenantUsage(t.Prefix)[tenant.Topics]; {
	case topics > 0 && !withTopics:
		return nil, errcode.PolicyViolation.Errorf("tenant %s has %d topic(s); delete them first, or use --delete-topics", t.Name, topics)
	case topics > 0 && !configdef.DeleteTopicEnable.Of(metadata.Configs(at.Image, at.Node)):
		return nil, errcode.TopicDeletionDisabled.Errorf("tenant %s has %d topic(s), and delete.topic.enable is false", t.Name, topics)
	}
	for _, link := range at.Image.Mirrors().Links() {
		if link.Prefix == t.Prefix {
			return nil, errcode.PolicyViolation.Errorf("link %s leads into tenant %s; delete the link first", link.Name, t.Name)
		}
	}
	// A cluster link that copies the tenant from another cluster must not bring it back.
	records, err := at.checkEndable(t)
	if err != nil {
		return nil, err
	}
	claims := at.changeClaims(t, nil)
	var deleted []uuid.UUID
	for r := range at.Image.Records() {
		if topic, ok := r.(*metarecord.TopicRecord); ok && t.Prefix.Owns(topic.Name) {
			// A topic with deletion protection keeps the tenant from being deleted. The topic of the tenant's schema registry is exempt:
			// the registry has turned that protection on by itself, and its schemas are of no use without the tenant.
			if err := at.CheckDeletable(at.Image.Topic(topic.TopicID)); err != nil && topic.Name != t.Prefix.Add(configdef.SchemaTopic) {
				return nil, err
			}
			deleted = append(deleted, topic.TopicID)
		}
		if undo, own := Removal(t, r); own {
			records = append(records, undo)
		}
	}
	// The prefix goes on the list of deleted tenants, so that services know that they may delete what they still have under it.
	listed := past.Add(at.Image, metadata.DeletedTenants, at.Now, string(t.Prefix))
	return slices.Concat(records, topicids.Retire(at.Image, at.Now, deleted), listed, claims), nil
}

func (at *Rules) logTenantDeletion(t *tenant.Tenant) {
	for topic := range at.Image.TopicsOf(t.Prefix) {
		at.Logger.Info("deleting a topic, because a request deletes its tenant", "topic", topic.Name, "id", topic.ID.String())
	}
}

// Removal takes a record of a snapshot of the metadata. It reports whether the record belongs to the tenant, and returns the record that
// deletes what it has created. undo must be used only if own is true.
func Removal(t *tenant.Tenant, r metarecord.Record) (undo metarecord.Record, own bool) {
	switch r := r.(type) {
	case *metarecord.TopicRecord:
		return &metarecord.RemoveTopicRecord{TopicID: r.TopicID}, t.Prefix.Owns(r.Name)
	case *metarecord.ConfigRecord:
		own = metadata.ResourceOf(r).BelongsTo(t)
		return &metarecord.ConfigRecord{ResourceType: r.ResourceType, ResourceName: r.ResourceName, Name: r.Name}, own
	case *metarecord.AccessControlEntryRecord:
		return &metarecord.RemoveAccessControlEntryRecord{ID: r.ID}, tenant.PrefixOfPrincipal(r.Principal) == t.Prefix
	case *metarecord.UserScramCredentialRecord:
		return &metarecord.RemoveUserScramCredentialRecord{Name: r.Name, Mechanism: r.Mechanism}, t.Prefix.Owns(r.Name)
	case *metarecord.DelegationTokenRecord:
		return &metarecord.RemoveDelegationTokenRecord{TokenID: r.TokenID}, tenant.PrefixOfPrincipal(r.Owner) == t.Prefix
	case *metarecord.ClientQuotaRecord:
		own = slices.ContainsFunc(r.Entity, func(e metarecord.QuotaEntity) bool { return e.Name != nil && t.Prefix.Owns(*e.Name) })
		return &metarecord.ClientQuotaRecord{Entity: r.Entity, Key: r.Key, Remove: true}, own
	}
	return nil, false
}
