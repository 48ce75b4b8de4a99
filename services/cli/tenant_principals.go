package cli

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/report"
)

// freedPrincipals returns a warning if deleting a tenant releases users of the whole cluster, whom only its claim kept inside it.
func freedPrincipals(all []report.Tenant, name string) error {
	i := slices.IndexFunc(all, func(t report.Tenant) bool { return t.Name == name })
	if i < 0 || all[i].Configs["principals"] == "" {
		return nil
	}
	return fmt.Errorf("the principals of tenant %s (%q) keep their credentials, and now belong to no tenant. They can log in on the "+
		"operator's listeners, and on that of any tenant without principals. Revoke their credentials, or deny them with ACLs",
		name, all[i].Configs["principals"])
}
