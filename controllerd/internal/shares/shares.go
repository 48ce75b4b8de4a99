// Package shares lets a tenant read the topic of another, and ends that.
//
// It is pure, like package rules, which gives it the requests.
package shares

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A share gives one tenant, the reader, read access to a topic of another. The reader sees the topic under a name of its own, called "as"
// here: @acme/orders may appear to it as acme-orders. The metadata stores a share as the reader's prefix, that name and the topic's id.

// Change returns the records of the action tenant.Share or tenant.Unshare. name is the reader, and asked has the topic and the reader's
// name for it.
func Change(image *metadata.Image, name string, action tenant.Action, asked map[string]string) ([]metarecord.Record, error) {
	for _, key := range slices.Sorted(maps.Keys(asked)) {
		if key != tenant.SharedTopicKey && key != tenant.SharedAsKey {
			return nil, errcode.InvalidConfig.Errorf("a share has no key %.100q: expected %s or %s", key, tenant.SharedTopicKey, tenant.SharedAsKey)
		}
	}
	reader := image.Tenants().Named(name)
	if reader == nil {
		return nil, errcode.ResourceNotFound.Errorf("there is no tenant %.100s", name)
	}
	// A tenant that a link copies gets its shares from the link's source. One that another cluster has taken over may lose shares here, but
	// gets no new ones.
	if state := image.Mirrors().Tenant(reader.Prefix); state.IsCopied() || state.IsElsewhere() && action == tenant.Share {
		return nil, errcode.PolicyViolation.Errorf("%v; change its shares there", metadata.CheckServedHere(image, reader.Prefix))
	}
	written := asked[tenant.SharedTopicKey]
	as := asked[tenant.SharedAsKey]
	stored, err := tenantname.ForOperator(image.Tenants()).Resolve(tenantname.Topic, written)
	if err != nil {
		return nil, err
	}
	if action == tenant.Unshare {
		return unshare(image, reader, stored, as)
	}
	topic := image.TopicByName(stored)
	if topic == nil {
		return nil, errcode.ResourceNotFound.Errorf("there is no topic %.300q; expected the owner's name for it, such as @acme/orders", written)
	}
	if as == "" {
		as = tenant.PrefixOf(stored).Cut(stored)
	}
	if err := checkShare(image, topic, reader, as); err != nil {
		return nil, err
	}
	records := endShares(image, reader.Prefix, map[uuid.UUID]bool{topic.ID: true}) // The reader's own topic may hide an earlier one.
	return append(records, metadata.ShareRecord(reader.Prefix, as, topic.ID)), nil
}

// checkShare refuses a share whose name is invalid or taken at the reader, or whose topic is reserved or the reader's own.
func checkShare(image *metadata.Image, topic *metadata.Topic, reader *tenant.Tenant, as string) error {
	name := reader.Prefix.Add(as)
	if kafka.CheckTopicName(name) != nil || tenant.PrefixOf(as) != "" {
		return errcode.InvalidTopicException.Errorf("%.300q is no name for a topic of tenant %s: expected up to 240 letters, digits, '.', '_' and '-', "+
			"without a tenant", as, reader.Name)
	}
	for _, own := range []string{tenant.PrefixOf(topic.Name).Cut(topic.Name), as} {
		if internaltopic.IsReserved(own) || own == configdef.SchemaTopic {
			return errcode.InvalidTopicException.Errorf("%s is reserved for the cluster, and cannot be a shared topic", own)
		}
	}
	switch before := image.SharedWith(reader.Prefix).Topic(topic.ID); {
	case reader.Prefix.Owns(topic.Name):
		return errcode.InvalidRequest.Errorf("the topic belongs to tenant %s; expected another tenant to share it with", reader.Name)
	case before != nil && before.Name != name: // Clients know one name for each id.
		return errcode.DuplicateResource.Errorf("tenant %s reads this topic as %s already; unshare it first", reader.Name, reader.Prefix.Cut(before.Name))
	case before == nil && metadata.ReadableTopic(image, name) != nil:
		return errcode.TopicAlreadyExists.Errorf("tenant %s has a topic %s already; share this one under another name", reader.Name, as)
	}
	return nil
}

// unshare ends one share. The request names it by stored, the topic's stored name at its owner or at the reader, or else by as.
func unshare(image *metadata.Image, reader *tenant.Tenant, stored, as string) ([]metarecord.Record, error) {
	readersName := reader.Prefix.Add(as)
	if t := metadata.ReadableTopic(image, cmp.Or(stored, readersName)); t != nil {
		if records := endShares(image, reader.Prefix, map[uuid.UUID]bool{t.ID: true}); records != nil {
			return records, nil
		}
	}
	return nil, errcode.ResourceNotFound.Errorf("no such topic is shared with tenant %s; 'chancery tenants shares' lists those that are", reader.Name)
}

// endShares returns the records that remove a reader's shares of some topics, and that note each name as one of an ended share.
func endShares(image *metadata.Image, reader tenant.Prefix, ids map[uuid.UUID]bool) (records []metarecord.Record) {
	shared := metadata.StoredShares(image, reader)
	for _, as := range slices.Sorted(maps.Keys(shared)) {
		if ids[shared[as]] {
			records = append(records, metadata.UnshareRecord(reader, as), metadata.EndedShareRecord(reader, as, shared[as]))
		}
	}
	return records
}

// EndAll returns the records that go with the deletion of topics.
func EndAll(image *metadata.Image, deleted []uuid.UUID) (records []metarecord.Record) {
	ids := map[uuid.UUID]bool{}
	for _, id := range deleted {
		ids[id] = true
	}
	for _, reader := range metadata.ShareReaders(image) {
		records = append(records, endShares(image, reader, ids)...)
	}
	return records
}
