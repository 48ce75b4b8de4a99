package console

import (
	"errors"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// tableByteLimit is the memory for the latest records of one request.
const tableByteLimit = 16 << 20

// latestPerKey shows a topic as a table. Each page of it reads the whole topic.
func latestPerKey(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	decoding := r.decoding()
	p.Data["Decoding"] = decoding
	p.Data["MaxBytes"] = tableByteLimit
	q, problem := r.recordQuery(t.Name, decoding)
	if problem != nil {
		p.Problem = problem
		return p, nil //nolint:nilerr // The page shows it under the form.
	}
	q.TableBytes = tableByteLimit
	q.Resume = nil
	q.Uncommitted = false
	var rows []*browse.Record
	progress, err := r.scan(q, func(row *browse.Record) error {
		rows = append(rows, row)
		return nil
	})
	switch {
	case errors.Is(err, browse.ErrTableTooLarge), errors.Is(err, browse.ErrTableUnfinished), errors.Is(err, browse.ErrTableOvertaken):
		p.Data["TooLarge"] = err.Error()
	case err != nil:
		return nil, err
	default:
		table := paginate(r, rows, nil)
		p.Data["Table"] = table
		p.Data["Progress"] = progress
		p.Data["Rows"] = lists.Map(table.Rows, func(row *browse.Record) record { return newRecord(r.Context(), row, inList()) })
	}
	return p, nil
}
