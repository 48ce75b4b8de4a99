package diagnose

import (
	"fmt"

	"chancery.example/chancery.git/services/extensions/tenantname"
)

// abortGraceSeconds is how long a coordinator may take to abort a transaction that has timed out.
const abortGraceSeconds = 60

func checkTransactions(f *facts, c *findings) {
	for _, t := range f.transactions {
		finding := Finding{Severity: Critical, Check: "hanging-transaction", Summary: "blocked for read_committed consumers"}
		switch {
		case t.hanging:
			finding.Cause = "A transaction is open in the partition, but no coordinator knows it, so it will never end."
			finding.Next = "Abort it, as a user who may describe all transactional ids."
			finding.Commands = command(fmt.Sprintf("transactions abort --partition %d --start-offset %d --topic", t.Partition, t.StartOffset), t.Topic)
		case t.owner == nil:
			finding.Severity = Warning
			finding.Cause = "A transaction is open, and its coordinator did not answer or may not show it to you."
			finding.Next = "Ask as a user who may describe all transactional ids. Check the coordinators and the partitions of __transaction_state."
		case t.AgeSeconds > float64(t.owner.TimeoutMs)/1000+abortGraceSeconds:
			finding.Cause = "A transaction has timed out, but its coordinator cannot write the markers."
			finding.Next = "Restore the leaders and ISRs of its partitions and of __transaction_state."
			finding.Commands = command("transactions describe", t.owner.ID)
		default:
			finding.Severity = f.ifAsked()
			finding.Check = "long-transaction"
			finding.Cause = "A producer keeps its transaction open."
			finding.Next = "Wait for its timeout or, if the producer is dead, terminate the transaction, which discards its records."
			finding.Commands = command("transactions terminate", t.owner.ID)
		}
		c.partition(finding, t.TopicPartition, "%s", t)
	}
}

func (t transaction) Show(tenants *tenantname.Tenants) string {
	text := fmt.Sprintf("producer %d has held offset %d for %s", t.ProducerID, t.StartOffset, durationText(t.AgeSeconds))
	if t.owner != nil {
		text += fmt.Sprintf(" (transactional id %.200q, timeout %s)",
			tenantname.Name(t.owner.ID).Show(tenants), durationText(float64(t.owner.TimeoutMs)/1000))
	}
	return text
}
