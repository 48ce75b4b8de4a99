package clustersettings

import (
	"errors"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Pools and processes of release 1.0 exclude each other: such a controller fills any node, and such a gateway advertises any gateway.

// AdmitToPool refuses the first member of a pool until all other processes know pools.
func AdmitToPool(image metadata.Reader, member metadata.Member, pool nodepool.Name) error {
	if pool == nodepool.Default || metadata.HasPools(image) {
		return nil
	}
	return Pools.refusal(slices.DeleteFunc(Read(image).Lacking(Pools), func(l Lack) bool { return l.Member == member }))
}

// MayRegisterIn is the part of AdmitToPool that a process checks itself, because an older controller would admit it.
func MayRegisterIn(image metadata.Reader, pool nodepool.Name) error {
	if pool == nodepool.Default || metadata.HasPools(image) {
		return nil
	}
	if len(image.Controllers()) == 0 {
		return errors.New("node.pool is set, and the controllers' releases are not known yet")
	}
	return Pools.refusal(slices.DeleteFunc(Read(image).Lacking(Pools), func(l Lack) bool { return l.Kind != metadata.Voter }))
}

// CheckMemberOf is CheckMember for a cluster whose metadata is known. While that has pools, it also refuses a release without them.
func CheckMemberOf(image metadata.Reader, who, version string) error {
	if err := CheckMember(who, version); err != nil {
		return err
	}
	if !Pools.IsMissingIn(version) || !metadata.HasPools(image) {
		return nil
	}
	need := Pools.need()
	return errcode.PolicyViolation.Errorf("%s has the version %s, which is too old to %s; start it with release %s, or first empty and "+
		"remove the pools that 'chancery pools list' shows", who, version, need.task, need.since)
}

// TenantListeners returns the names in the gateways' tenant.listener.names, in upper case and sorted.
func (c *Cluster) TenantListeners() (names []string) {
	for _, p := range c.processes.of(configdef.Gateway).declared() {
		for key, value := range p.Compared {
			if name, ok := strings.CutPrefix(key, onListener(string(configdef.TenantListenerNames), "")); ok && value == "true" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
