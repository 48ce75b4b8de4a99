// Package cli holds the commands that act as a Kafka client: their flags, help and output. What they do to a cluster is in
// kafkaadmin, browse and diagnose. It must never print a name or a record to a terminal unescaped, or put anything but the
// result on standard output.
package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/kafka/configcheck"
)

// Env is what the commands need from their process, beside cobra's streams.
type Env struct {
	Version string
	Getenv  func(string) string
	// CheckFile judges a properties file as a service would, and fails if that would not start.
	CheckFile func(service, path string, container bool) ([]configcheck.Verdict, error)
}

// Commands returns the top-level client commands.
func (e Env) Commands() []*cobra.Command {
	nodes := e.noun("nodes", "Show nodes and their disks, and move replicas and leaders",
		nodesList, nodesServices, nodesProcesses, nodesReachability, nodesQuorum, nodesLogDirs, nodesSlowReplicas, nodesReassign, nodesRelocate,
		nodesDrain, nodesUndrain, nodesResize, nodesBalance, nodesReassignments, nodesElectLeaders, nodesUnregister, nodesRemoveController)
	nodes.Aliases = append(nodes.Aliases, "brokers")
	nodes.SuggestFor = []string{"cluster"}
	balancer := e.noun("balancer", "Show and steer what moves replicas and leaders by itself",
		balancerStatus, balancerPlan, balancerPause, balancerResume, balancerMode, balancerRelease, balancerCancel)
	balancer.Aliases = nil
	balancer.SuggestFor = []string{"balance", "rebalance"}
	policies := e.noun("policies", "Set policies for the topics of the cluster or of a tenant",
		policiesList, policiesSet, policiesRemove, policiesCheck)
	policies.Aliases = []string{"policy"}
	return []*cobra.Command{
		e.noun("topics", "List, describe, create, copy and delete topics", topicsList, topicsDescribe, topicsCreate, topicsDelete,
			topicsAddPartitions, topicsSetReplicas, topicsTrim, topicsRestore, topicsCopy, topicsVerify, topicsRecopy, topicsUsage, topicsHot, topicsCrossZone),
		e.build(produceCommand), e.build(consumeCommand),
		e.noun("groups", "Show the lag and members of groups, and reset their offsets",
			groupsList, groupsDescribe, groupsReset, groupsCopy, groupsRestore, groupsDelete, groupsDeleteOffsets, groupsRemoveMembers),
		e.noun("configs", "Show and change the configs of topics, nodes, groups and the cluster",
			configsList, configsGet, configsSet, configsDelete, configsCheck),
		e.noun("transactions", "Show transactions, and find and abort hanging ones", transactionsList, transactionsDescribe,
			transactionsProducers, transactionsFindHanging, transactionsAbort, transactionsTerminate),
		nodes, balancer,
		e.noun("gateways", "Show the gateways and their load", gatewaysList),
		e.noun("clients", "Show the heaviest and the slowest clients", clientsList, clientsConnections),
		e.noun("acls", "List, add and delete ACLs", aclsList, aclsAdd, aclsDelete),
		e.noun("users", "Manage SCRAM users and their passwords", usersList, usersSet, usersDelete),
		e.noun("tokens", "Create, renew and expire delegation tokens", tokensList, tokensCreate, tokensRenew, tokensExpire),
		e.noun("quotas", "Set quotas, and explain throttling", quotasList, quotasSet, quotasDelete, quotasStatus, quotasDryRun),
		e.noun("tenants", "Manage tenants, and show their current usage and usage reports",
			tenantsList, tenantsDescribe, tenantsCreate, tenantsAlter, tenantsSuspend, tenantsResume, tenantsRelease, tenantsOpen,
			tenantsShare, tenantsUnshare, tenantsShares, tenantsDelete, tenantsUsage, tenantsBill),
		policies,
		e.noun("schemas", "List, register, compare and import the schemas of a registry",
			schemasList, schemasShow, schemasRegister, schemasCheck, schemasCompare, schemasSetLevel, schemasDelete, schemasImport),
		e.noun("links", "Connect this cluster to another Kafka, whose topics it mirrors",
			linksList, linksDescribe, linksCreate, linksAlter, linksDelete),
		e.noun("mirrors", "Watch, repair and promote the topics that are replicated from another cluster",
			mirrorsList, mirrorsVerify, mirrorsPause, mirrorsResume, mirrorsResync, mirrorsPromote, mirrorsFailover, mirrorsReverse),
		e.noun("recovery", "Show the recovery points, purge deleted topics from them, and confirm a restore",
			recoveryStatus, recoveryList, recoveryPurge, recoveryConfirm),
		e.build(applyCommand), e.build(exportCommand),
		e.noun("perf", "Measure the throughput and latency of a cluster", perfProduce, perfConsume, perfLatency),
		e.build(diagnoseCommand), e.build(runbookCommand), e.build(bundleCommand),
		e.noun("contexts", "Save the addresses and credentials of clusters under names", contextsList, contextsSet, contextsUse, contextsDelete),
	}
}

// noun is a command that only holds others. It also answers to its singular.
func (e Env) noun(name, short string, verbs ...definition) *cobra.Command {
	c := &cobra.Command{Use: name, Aliases: []string{strings.TrimSuffix(name, "s")}, Short: short, Args: NoArgs, SuggestionsMinimumDistance: 2}
	c.RunE = func(c *cobra.Command, _ []string) error { return Failed(c.Help()) }
	// A mistyped verb is the mistake to report, not the flags that follow it.
	c.Flags().SetInterspersed(false)
	c.SetFlagErrorFunc(explainFlagError)
	c.AddCommand(mapped(verbs, e.build)...)
	return c
}

// NoArgs refuses arguments to a command that takes none: most likely a subcommand was meant.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
	if meant := meantCommand(c, args[0]); meant != "" {
		text += ", did you mean " + meant + "?"
	} else if near := c.SuggestionsFor(args[0]); len(near) > 0 {
		text += ", did you mean " + strings.Join(near, " or ") + "?"
	}
	return errors.New(text)
}

// argsFromUse checks the arguments against the usage line, where they are NAME, [NAME], NAME... or [NAME...], before any flags.
func argsFromUse(c *cobra.Command, args []string) error {
	most := 0
	for i, word := range strings.Fields(c.Use)[1:] {
		if strings.HasPrefix(strings.TrimLeft(word, "[("), "-") {
			break
		}
		if word[0] != '[' && i >= len(args) {
			return fmt.Errorf("missing %s: expected %s", strings.TrimSuffix(word, "..."), c.UseLine())
		}
		most++
		if strings.HasSuffix(strings.TrimSuffix(word, "]"), "...") {
			most += len(args)
		}
	}
	if len(args) > most {
		return fmt.Errorf("unexpected argument %q: expected %s", args[most], c.UseLine())
	}
	return nil
}
