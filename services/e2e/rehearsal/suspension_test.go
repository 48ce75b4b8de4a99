package rehearsal

import (
	"context"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// suspendTenant has a tenant of its own, because Java's applications end when a login is refused. The others must not notice.
func (r *rehearsal) suspendTenant(t testing.TB) {
	debtor := r.createTenant(t, "debtor", operatorsUsers)
	debtor.admin.run(t, "topics create debtor.jobs debtor.results -p 1")
	client := debtor.app.client(t)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), chosenScale().patience)
	defer cancel()
	testkit.SuspendedCopier{
		Tenant: debtor.name, Login: client.Opts(),
		Operate:   func(line string) { r.operator.run(t, "%s", line) },
		Meanwhile: func() { r.checkIsolation(t) },
	}.Run(ctx, t)
}
