package routing

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Pool returns this gateway's pool.
func (a *Addresses) Pool() nodepool.Name { return a.pool }

// Whose returns what decides which gateways serve a client.
func (a *Addresses) Whose(img metadata.Reader, listener string, client Client) metadata.Client {
	here := metadata.Client{Listener: listener, Pool: a.pool}
	assigned := metadata.Client{Listener: listener, Pool: img.Tenants().Pools(client.Tenant).Gateway}
	switch {
	case client.Local, client.ServerName != "": // The console cannot leave, and a server name leads where DNS says.
		return here
	case client.Tenant == "" && assigned != here && !metadata.IsServed(img, assigned): // The operator must get in through any pool.
		return here
	}
	return assigned
}

// isUnserved reports whether a client must wait for a gateway of its pool. It is then shown no node, so that a flood or a failure
// cannot spread to this pool.
func (a *Addresses) isUnserved(img metadata.Reader, listener string, client Client) bool {
	whose := a.Whose(img, listener, client)
	return whose.Pool != a.pool && !metadata.IsServed(img, whose)
}
