package reports

import (
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Viewer is the client that asks. The zero value sees everything but stored keys.
type Viewer struct {
	Principal string
	Tenant    tenant.Prefix
	Access    *authorizer.Access
	// Anybody is set for a client from another host in a cluster without an authorizer.
	Anybody bool
	// RegistryURL is empty if the gateway serves the client no schema registry.
	RegistryURL string
	// Keys is nil for a client that gets none.
	Keys Keys
}

// reveal reports whether the client has a right on a resource, and if so translates its stored name in place.
func (v Viewer) reveal(op acl.Operation, resource acl.ResourceType, name *string) bool {
	if !v.Tenant.Owns(*name) || !v.Access.Allows(op, resource, *name) {
		return false
	}
	*name = v.Tenant.Cut(*name)
	return true
}

// needCluster requires a right on the cluster, which for a tenant's client means the tenant.
func (v Viewer) needCluster(op acl.Operation) error {
	if v.Access.Denies(op, acl.Cluster, acl.ClusterName) {
		return errcode.ClusterAuthorizationFailed.Errorf("This report needs %s permission on the cluster.", op)
	}
	return nil
}

// needOperator requires Describe on the real cluster.
func (v Viewer) needOperator() error {
	if v.Tenant != "" {
		return errcode.ClusterAuthorizationFailed.Errorf("This report is only for the operator of the cluster.")
	}
	return v.needCluster(acl.Describe)
}

// MayChangeLink decides whether the client may change links, or preview one. The link is the one that it proposes, or nil.
func (v Viewer) MayChangeLink(link *mirror.Link) error {
	if v.Tenant != "" || v.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName) {
		return errcode.ClusterAuthorizationFailed.Errorf("Changing a link needs Alter permission on the cluster, and is not for tenants.")
	}
	if link != nil && link.CopiesTenants() {
		if err := v.MayChangeTenants(); err != nil {
			return err
		}
	}
	// Anybody could otherwise have the stored password sent to an address of their own.
	if link != nil && link.Credentials != "" && v.Anybody {
		return errcode.ClusterAuthorizationFailed.Errorf("The cluster has no authorizer, so a link with credentials needs a loopback " +
			"connection: run the command on a gateway's host.")
	}
	return nil
}

// MayChangeTenants decides whether the client may have links create tenants, and may move those.
func (v Viewer) MayChangeTenants() error {
	switch {
	case v.Tenant != "" || v.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName) || v.Access.Denies(acl.AlterConfigs, acl.Cluster, acl.ClusterName):
		return errcode.ClusterAuthorizationFailed.Errorf("Copying, moving or fencing a tenant needs Alter and AlterConfigs permission on the cluster.")
	case v.Anybody:
		return errcode.ClusterAuthorizationFailed.Errorf("The cluster has no authorizer, so copying, moving or fencing a tenant needs a loopback " +
			"connection: run the command on a gateway's host.")
	}
	return nil
}

func (v Viewer) isOperator() bool {
	return v.Tenant == "" && v.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName)
}

// redact clears an internal error, which may name addresses, paths and buckets, unless the client is an operator.
func (v Viewer) redact(text *string) {
	if *text != "" && !v.isOperator() {
		*text = ""
	}
}

// keep filters rows in place; the test may change them.
func keep[T any](rows []T, test func(*T) bool) []T {
	out := rows[:0]
	for i := range rows {
		if test(&rows[i]) {
			out = append(out, rows[i])
		}
	}
	return out
}

// merge folds rows with the same key into the first of them.
func merge[T any, K comparable](rows []T, key func(*T) K, add func(into, from *T)) []T {
	out := rows[:0]
	index := make(map[K]int, len(rows))
	for i := range rows {
		k := key(&rows[i])
		if first, ok := index[k]; ok {
			add(&out[first], &rows[i])
		} else {
			index[k] = len(out)
			out = append(out, rows[i])
		}
	}
	return out
}
