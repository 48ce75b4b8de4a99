package memory

import "chancery.example/chancery.git/services/kafka/tenant"

// BytesByTenant returns what the requests and responses of each tenant with a connection hold.
func (p *Budget) BytesByTenant() map[tenant.Prefix]float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests.Lock()
	defer p.requests.Unlock()
	bytes := map[tenant.Prefix]float64{}
	for owner, l := range p.owners {
		bytes[owner.Tenant] += float64(l.wholeBytes + l.unsent.Load())
	}
	return bytes
}
