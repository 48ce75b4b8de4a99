// Package tenants has the commands for tenants, their shares and their usage.
package tenants

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery tenants'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("tenants", "Manage tenants, and show their current usage and usage reports",
		tenantsList, tenantsDescribe, tenantsCreate, tenantsAlter, tenantsSuspend, tenantsResume, tenantsRelease, tenantsOpen,
		tenantsShare, tenantsUnshare, tenantsShares, tenantsDelete, tenantsUsage, tenantsBill)
}
