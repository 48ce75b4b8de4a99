package console

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

func acls(r *request) (*page, error) {
	all, err := r.admin.ACLs(r.Context())
	disabled := errors.Is(err, kerr.SecurityDisabled)
	if err != nil && !disabled {
		return nil, err
	}
	rows := matching(r, all, func(a kafkaadmin.ACL) string { return fmt.Sprint(a) })
	return &page{Template: "acls", Title: "ACLs", Data: fields{"Disabled": disabled, "Count": len(all), "Table": paginate(r, rows, nil)}}, nil
}
