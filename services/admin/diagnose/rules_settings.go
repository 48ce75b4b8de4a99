package diagnose

import (
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

// checkStores finds an object store that will fail its first topic, or is not the one that its settings name.
func checkStores(f *facts, c *findings) {
	// If the report of tiering or that of reachability shows the store as down, other rules say so already.
	reported := slices.ContainsFunc(f.tiers, func(t report.TierState) bool { return t.StoreUnavailable }) ||
		slices.ContainsFunc(f.paths, func(p report.Path) bool { return p.To == report.ObjectStore && p.State == report.PathDown })
	for _, s := range f.stores {
		if s.WrongStore {
			c.add(Finding{
				Severity: Critical, Check: "wrong-store", Summary: "A tiering instance has another object store than the cluster",
				Cause: "It writes nothing there, and leaves its work to the instances that have the cluster's store.",
				Next: "Correct its bucket, endpoint or directory, and restart it. If the cluster's store is lost or given up, " +
					"give all instances the new one, and run `chancery tiering take-over`.",
			}, "", "tiering instance %d: %s", s.Instance, plain(s.Failure))
		} else if s.Failure != "" && !reported {
			c.add(Finding{
				Severity: Warning, Check: "store-unreachable", Summary: "The object store cannot be used",
				Cause: "Requests to it fail, so no recovery point can be written there. " + storeOutageEffect,
				Next:  "Correct the bucket, endpoint or credentials; `chancery tiering check` tries them.",
			}, "", "tiering instance %d: %s", s.Instance, plain(s.Failure))
		}
		if s.IgnoresBucket {
			c.add(Finding{
				Severity: Warning, Check: "bucket-ignored", Summary: "Nothing is written to the configured bucket",
				Cause: "The store is a directory, so remote segments and recovery points are lost with that disk.",
				Next:  "Move to the bucket as the manual describes, or remove the bucket's settings.",
			}, "", "tiering instance %d names a bucket, but remote.log.storage.manager.class.name is dir or not set", s.Instance)
		}
	}
}

// checkIgnoredConfigs reports what Kafka's tools have set in vain, since the protocol cannot warn them.
func checkIgnoredConfigs(f *facts, c *findings) {
	for _, config := range f.ignored {
		resource := "cluster"
		if config.Node != "" {
			resource = "node " + plain(config.Node)
		}
		c.add(Finding{
			Severity: Info, Check: "config-ignored", Summary: "without effect",
			Cause: "The cluster stores the value, but does not apply it.", Next: "Remove it with `chancery configs delete`.",
		}, "dynamic config", "%s: %.200q: %s", resource, config.Name, plain(config.Reason))
	}
}

// disagreementFindings has the finding for each kind of disagreement that the controller reports. Each process has a settings file of
// its own, but a cluster-wide setting, such as the retention, must have one value. So the controller compares the files, stores one
// value, and reports where a file or a clock differs from what is in force.
var disagreementFindings = map[report.DisagreementKind]Finding{
	report.Disputed: {
		Severity: Critical, Check: "setting-disputed", Summary: "The processes apply different values of a cluster-wide setting",
		Cause: "Their files have differed since the upgrade, so each process still follows its own, and the result depends on which does the work.",
		Next:  "Write the value that you want into the files of the named services, correct or remove it in the others, and restart those that you changed.",
	},
	report.Unprotected: {
		Severity: Critical, Check: "setting-unprotected", Summary: "A file asks for a longer retention or an authorizer that the cluster does not have",
		Cause: "The cluster takes a new value only when the files of the named service agree. Until then, the other processes apply the old one.",
		Next:  "Write the line into all files of that service and restart its processes, or remove the line.",
	},
	report.NotInForce: {
		Severity: Warning, Check: "setting-not-in-force", Summary: "A file names a value that the cluster does not apply",
		Cause: "The cluster takes a new value only when the files of the named service agree. A shorter retention also waits for every other file, " +
			"and for processes that are down.",
		Next: "Write the line into all files of that service and restart its processes, or remove the line.",
	},
	report.Kept: {
		Severity: Warning, Check: "setting-kept", Summary: "The cluster keeps a value whose line was removed",
		Cause: "A missing line never turns the authorizer off or shortens a retention. Other values stay while the file of any service names them.",
		Next:  "Write the value that you want into the files of the named service, even if it is the default or empty, and restart its processes.",
	},
	report.Prolonged: {
		Severity: Warning, Check: "setting-prolonged", Summary: "A retention comes from the file of another service",
		Cause: "Nothing is deleted while a line in any running process's file asks to keep it. " +
			"A shorter line in the named service's files takes over soon after the last such process has shut down.",
		Next: "Write the value that you want into the files of the named service, correct or remove the other line, and restart those processes.",
	},
	report.MissingLine: {
		Severity: Info, Check: "setting-missing", Summary: "A value is in only some of its service's files",
		Cause: "The default returns when the last process with the line is removed.",
		Next:  "Copy the line into the other files, and restart those processes before you remove a machine.",
	},
	report.Inherited: {
		Severity: Warning, Check: "super-users-inherited", Summary: "A gateway has super users that its file does not list",
		Cause: "Its file has neither an authorizer nor super.users, so it takes those that all gateways with the authorizer list, or last listed.",
		Next:  "Write both lines into its file. To end the authorizer, write `authorizer.class.name=` into the files of all gateways.",
	},
	report.Closed: {
		Severity: Warning, Check: "listener-closed", Summary: "A gateway denies everything to clients without a login",
		Cause: "Its file lacks the cluster's authorizer, and no gateway with the authorizer has had a listener without a login at that address.",
		Next:  "Start it with the lines for security: its listeners, authorizer.class.name and super.users.",
	},
	report.Mismatch: {
		Severity: Warning, Check: "setting-mismatch", Summary: "Processes differ in a setting that must be the same",
		Cause: "Each process takes it from its own file, so the result depends on which of them does the work.",
		Next:  "Give the files the same value, and restart the processes that you changed.",
	},
	report.WrongClock: {
		Severity: Warning, Check: "clock-wrong", Summary: "The clock of a process disagrees with the cluster",
		Cause: "The process goes by the cluster's time, but certificates and the object store's signatures depend on its own clock.",
		Next:  "Correct that machine's clock, and check its time service. No restart is needed.",
	},
	report.TimeJumped: {
		Severity: Warning, Check: "clock-jumped", Summary: "The cluster's time has jumped ahead",
		Cause: "Most clocks were set forward together, or the machine was suspended.",
		Next:  "If the time is wrong, correct the clocks before deletions resume. Otherwise do nothing.",
	},
	report.Unread: {
		Severity: Info, Check: "setting-unread", Summary: "A key is in the file of a service that does not read it",
		Cause: "No process that reads the key has it.", Next: "Move the line, or remove it.",
	},
	report.Overridden: {
		Severity: Info, Check: "setting-overridden", Summary: "A dynamic config overrides a file's retention, cleanup policy or min.insync.replicas",
		Cause: "A dynamic config applies even if it deletes sooner. As in Kafka, a new cluster makes one of the controller's min.insync.replicas.",
		Next:  "Change it with `chancery configs set cluster`, or correct the file.",
	},
	report.OlderRelease: {
		Severity: Warning, Check: "setting-older-release", Summary: "A process may not apply the cluster's authorizer or retention",
		Cause: "It has not sent its settings. A release before 0.9 follows only its own file.",
		Next:  "Make sure that its file has the line, and upgrade it and the controllers.",
	},
	report.MissingKey: {
		Severity: Warning, Check: "recovery-key-missing", Summary: "The controllers' key file cannot restore the older recovery points",
		Cause: "Their key was replaced, and not kept behind the new one.",
		Next:  "Add the former key as the second line of recovery.points.key.file, and keep it until those points have expired.",
	},
	report.Pending: {
		Severity: Info, Check: "settings-pending", Summary: "The upgraded cluster has not stored its settings yet",
		Cause: "It does so when all its services have run for ten times broker.session.timeout.ms, without a process coming or going.",
		Next:  "Until then, give a new process all the lines that the others have.",
	},
	report.Undeclared: {
		Severity: Info, Check: "settings-unknown", Summary: "The settings of some processes cannot be compared",
		Cause: "They are starting, or run a release before 0.9.", Next: "Upgrade them, or unregister those that are gone for good.",
	},
}

// checkSettings reports where the processes' files or clocks differ.
func checkSettings(f *facts, c *findings) {
	for _, d := range f.disagreements {
		finding, known := disagreementFindings[d.Kind]
		if !known {
			finding = disagreementFindings[report.Mismatch]
		}
		finding.Runbook = d.Runbook()
		c.add(finding, "", "%s", plain(d.String()))
	}
}
