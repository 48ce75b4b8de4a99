package mirrors

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file keeps clients and operators from changing what another cluster serves.

// CheckServedHere refuses something new for a stored name whose tenant another cluster serves.
func CheckServedHere(image *metadata.Image, name string) error {
	if err := metadata.CheckServedHere(image, tenant.PrefixOf(name)); err != nil {
		return errcode.PolicyViolation.Errorf("%v", err)
	}
	return nil
}

// CheckMayCreate is CheckServedHere for a topic that a client creates, as it also can during a trial.
func CheckMayCreate(image *metadata.Image, name string) error {
	if metadata.CheckMayCreate(image, tenant.PrefixOf(name)) == nil {
		return nil
	}
	return CheckServedHere(image, name)
}

// CheckAccessChange refuses the records of a request about users or ACLs if another cluster serves their tenant. The operator is bound
// too, because the change would be lost. A fenced tenant may still revoke.
func CheckAccessChange(image *metadata.Image, req kmsg.Request, records []metarecord.Record) error {
	keys := []kmsg.Key{kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials}
	if image.Mirrors() == nil || !slices.Contains(keys, kmsg.Key(req.Key())) {
		return nil
	}
	for _, record := range records {
		p, revokes := accessChange(image, req, record)
		state := image.Mirrors().Tenant(p)
		if state.IsCopied() || (state.Is(mirror.Fenced) && !revokes) {
			return errcode.PolicyViolation.Errorf("%v; change its users and ACLs there", metadata.CheckServedHere(image, p))
		}
	}
	return nil
}

// accessChange returns the tenant whose users or ACLs a record changes, if any, and whether it gives nobody more.
func accessChange(image *metadata.Image, req kmsg.Request, record metarecord.Record) (_ tenant.Prefix, revokes bool) {
	switch r := record.(type) {
	case *metarecord.AccessControlEntryRecord:
		return tenant.PrefixOfPrincipal(r.Principal), acl.FromRecord(r).Permission == acl.Deny
	case *metarecord.RemoveAccessControlEntryRecord:
		removed := acl.FromRecord(image.ACL(r.ID))
		return tenant.PrefixOfPrincipal(removed.Principal), removed.Permission == acl.Allow
	case *metarecord.UserScramCredentialRecord:
		alter, isAlter := req.(*kmsg.AlterUserSCRAMCredentialsRequest)
		return tenant.PrefixOf(r.Name), isAlter && scram.PurposeOf(alter) == scram.Revoke
	case *metarecord.RemoveUserScramCredentialRecord:
		return tenant.PrefixOf(r.Name), true
	}
	return "", false
}

// CheckNotMirror refuses a client's new partitions, which the source would not have.
func CheckNotMirror(image *metadata.Image, name string) error {
	t := image.TopicByName(name)
	if t == nil {
		return nil
	}
	switch state := image.Mirrors().Topic(t.ID); {
	case state.Restoring() != nil:
		return errRestoring(name)
	case state.IsTried():
		return errTried(name)
	case state.IsReadOnly():
		return errcode.PolicyViolation.Errorf("Topic '%s' is a mirror of link %s. Add partitions at the source, or promote it first.", name, state.Link)
	case state != nil && state.State == mirror.Fenced:
		return errcode.PolicyViolation.Errorf("Topic '%s' is fenced, because another cluster takes it over. Add partitions there.", name)
	}
	return nil
}
