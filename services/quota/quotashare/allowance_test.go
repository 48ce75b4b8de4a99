package quotashare

import (
	"strconv"
	"testing"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestAPoolHasAShareForEachTenant(t *testing.T) {
	const capacity = 2000
	takeAll := func(p *Allowance, owner tenant.Prefix) (n int) {
		for ; p.Fits(owner, 1, capacity); n++ {
			p.Add(owner, 1)
		}
		return n
	}
	var p Allowance
	if got := takeAll(&p, "first"); got != capacity/2 {
		t.Errorf("the first tenant got %d, want %d", got, capacity/2)
	}
	takeAll(&p, "")
	if p.Total() != capacity {
		t.Errorf("the operator's clients filled the allowance to %d, want %d", p.Total(), capacity)
	}
	for i := range 60 {
		if got := takeAll(&p, tenant.Prefix(strconv.Itoa(i))); got < capacity/reserveDivisor {
			t.Fatalf("tenant %d got %d of a full allowance, want its reserve of %d", i, got, capacity/reserveDivisor)
		}
	}
	for i := range 100 {
		takeAll(&p, tenant.Prefix(strconv.Itoa(-i)))
	}
	if p.Total() != 2*capacity || p.Fits("next", 1, 0) {
		t.Errorf("the allowance holds %d, want %d and no more", p.Total(), 2*capacity)
	}
}
