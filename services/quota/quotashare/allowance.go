package quotashare

import "chancery.example/chancery.git/services/kafka/tenant"

// reserveDivisor says which part of a allowance each tenant can count on.
const reserveDivisor = 64

// Allowance divides something that a process has only so much of, such as sessions, among tenants. The zero value is empty. It is not
// safe for concurrent use.
//
// A tenant never gets more than it leaves free. Since that could still leave nothing for the last of many, each also has a reserve,
// for which the allowance grows to twice its capacity. Clients outside tenants may fill the allowance.
type Allowance struct {
	used  map[tenant.Prefix]int
	total int
}

// Fits reports whether an owner may take n more. Giving back always fits.
func (p *Allowance) Fits(owner tenant.Prefix, n, capacity int) bool {
	own := p.used[owner] + n
	free := capacity - p.total - n
	if owner == "" || n <= 0 {
		return n <= 0 || free >= 0
	}
	return own <= free || (own-1)*reserveDivisor < capacity && free >= -capacity
}

// Add changes what an owner holds.
func (p *Allowance) Add(owner tenant.Prefix, n int) {
	if p.used == nil {
		p.used = map[tenant.Prefix]int{}
	}
	p.total += n
	p.used[owner] += n
	if p.used[owner] == 0 {
		delete(p.used, owner)
	}
}

// Total is what all owners hold.
func (p *Allowance) Total() int { return p.total }

// Held is what an owner holds.
func (p *Allowance) Held(owner tenant.Prefix) int { return p.used[owner] }
