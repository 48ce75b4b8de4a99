// Package mirrors has the commands for links to other clusters, and for their mirrors.
package mirrors

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// LinksCommand returns 'chancery links'.
func LinksCommand(e session.Env) *cobra.Command {
	return e.Noun("links", "Connect this cluster to another Kafka, whose topics it mirrors",
		linksList, linksDescribe, linksCreate, linksAlter, linksDelete)
}

// Command returns 'chancery mirrors'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("mirrors", "Watch, repair and promote the topics that are replicated from another cluster",
		mirrorsList, mirrorsVerify, mirrorsPause, mirrorsResume, mirrorsResync, mirrorsPromote, mirrorsFailover, mirrorsReverse,
		mirrorsAccept, mirrorsRecover, mirrorsTry, mirrorsDiscard)
}
