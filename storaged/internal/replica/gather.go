package replica

import "chancery.example/chancery.git/services/rpc/transactionclient"

// gather batches the transaction coordinator queries of one request's partitions. Each partition reports once whether it has a
// query. It is guarded by its AppendOp's mutex; a nil gather collects nothing.
type gather struct {
	left int
	has  []bool
	questions
}

// questions holds a request's queries and the function that sends them.
type questions struct {
	list []transactionclient.Question
	to   func(*transactionclient.Question)
}

// report records that a partition has reported whether it has a query. After the last partition it returns all queries.
func (g *gather) report(i int) questions {
	if g == nil || g.has[i] {
		return questions{}
	}
	g.has[i] = true
	g.left--
	if g.left > 0 {
		return questions{}
	}
	all := g.questions
	g.questions = questions{}
	return all
}

// add keeps one query per transaction.
func (g *gather) add(q transactionclient.Question) {
	for i := range g.list {
		if known := &g.list[i]; known.Same(&q) {
			known.Partitions = append(known.Partitions, q.Partitions...)
			return
		}
	}
	g.list = append(g.list, q)
}

func (q questions) send() {
	for i := range q.list {
		q.to(&q.list[i])
	}
}

// ask submits a partition's query, batched with those of the request's other partitions unless they were already sent.
func (op *AppendOp) ask(i int, to func(*transactionclient.Question), q transactionclient.Question) {
	op.mu.Lock()
	if op.verification == nil || op.verification.has[i] {
		op.mu.Unlock()
		to(new(q))
		return
	}
	op.verification.to = to
	op.verification.add(q)
	all := op.verification.report(i)
	op.mu.Unlock()
	all.send()
}

// decided records that a partition has no query, at least for now.
func (op *AppendOp) decided(i int) {
	if op.verification == nil {
		return
	}
	op.mu.Lock()
	all := op.verification.report(i)
	op.mu.Unlock()
	all.send()
}

// Held marks a partition as waiting for metadata, so that the others verify their transaction without it.
func (op *AppendOp) Held(i int) { op.decided(i) }
