package memory

import (
	"strconv"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// fillResponses starts readers that never read, until some have to wait. It returns the first.
func fillResponses(t *testing.T, p *Budget, who tenant.Prefix, recordBytes int32) *Account {
	readers := make([]*Account, 40)
	for i := range readers {
		readers[i] = p.Open(Owner{Tenant: who})
		records := &Records{Account: readers[i]}
		records.Lacked(int(recordBytes))
		go records.AwaitRoom(t.Context())
		synctest.Wait()
	}
	return readers[0]
}

func TestOnlyAFullGatewayAffectsOtherTenants(t *testing.T) {
	for name, c := range map[string]struct {
		fullTenants int
		recordBytes int32
		affected    bool
	}{
		"a full tenant":                   {1, 8 * mib, false},
		"a full tenant with huge records": {1, 30 * mib, false},
		"a full gateway":                  {5, 8 * mib, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := NewBudget(poolBytes)
				other := p.Open(Owner{Tenant: "other"})
				other.AddUnsent(mib)
				full := fillResponses(t, p, "full", c.recordBytes)
				for i := range c.fullTenants - 1 {
					fillResponses(t, p, tenant.Prefix(strconv.Itoa(i)), c.recordBytes)
				}
				if !full.BlocksResponses() {
					t.Error("a stalled connection of the full tenant would stay open")
				}
				records := &Records{Account: other}
				for effect, got := range map[string]bool{
					"a paused consumer is closed": other.BlocksResponses(),
					"reads are not shared":        !other.Share(mib),
					"a kept read is dropped":      records.Contended(),
					"a large batch is dropped":    !records.Grow(0, 10*mib),
				} {
					if got != c.affected {
						t.Errorf("%s: got %t, want %t", effect, got, c.affected)
					}
				}
			})
		})
	}
}

func TestWaitingWorkClosesOnlyItsOwnersConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		full := p.Open(Owner{Tenant: "full"})
		full.AddEncoded(100 * mib)
		other := p.Open(Owner{Tenant: "other"})
		other.AddEncoded(mib)
		go (&Work{Account: full}).Add(t.Context(), mib)
		synctest.Wait()
		if !full.blocksWork() || other.blocksWork() {
			t.Errorf("got %t for the full tenant and %t for the other, want true and false", full.blocksWork(), other.blocksWork())
		}
	})
}

func TestTheBacklogsOfOtherTenantsDoNotKeepOneFromItsNode(t *testing.T) {
	p := NewBudget(poolBytes)
	for i := range 2000 {
		if l := tryRead(p.Open(Owner{Tenant: tenant.Prefix(strconv.Itoa(i % 8))}), sized(mib, 1)); l != nil {
			l.Queue()
		}
	}
	if tryRead(p.Open(Owner{Tenant: "modest"}), sized(mib, 1)) == nil {
		t.Error("the modest tenant has to wait, want it admitted")
	}
}
