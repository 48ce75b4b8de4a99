package produce

import (
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A produce request waits here for a mirror that is ending, because a producer that is refused backs off for longer than a promotion
// takes: franz-go for five seconds. The wait holds up the connection's other requests, so it is short and rare.

const (
	promotionWait = 5 * time.Second
	// promotionWaitInterval is how long after such a wait the connection's requests are left to the leaders, which refuse them.
	promotionWaitInterval = time.Minute
)

// awaitsPromotion reports whether the request must wait for a topic. The first that does begins the connection's wait.
func (p *produce) awaitsPromotion(img metadata.Reader, topic *metadata.Topic) bool {
	if state := img.Mirrors().Topic(topic.ID); !state.IsReadOnly() || !state.HoldsClients() {
		return false
	}
	o := &p.conn.order
	if end := o.promotionEnd.Load(); end == nil || p.r.Arrived.Sub(*end) > promotionWaitInterval {
		o.promotionEnd.Store(new(p.r.Arrived.Add(promotionWait)))
	}
	return p.r.Arrived.Before(*o.promotionEnd.Load())
}

func (p *produce) deferUntilPromoted(part *producePart) {
	p.retryLater(part, errcode.NotEnoughReplicas)
	part.result.ErrorMessage = "The topic is a mirror that is being promoted. Retry until it takes writes."
}

// promotionLimit is the retryLimit of a part that waits for a promotion.
func (p *produce) promotionLimit() time.Time {
	if end := *p.conn.order.promotionEnd.Load(); end.Before(p.deadline) {
		return end
	}
	return p.deadline
}
