package report

import (
	"cmp"
	"fmt"
)

// The reports about settings need Describe on the cluster, and are refused to tenants.
const (
	// Stores has a row for each tiering instance that has an object store. It uses History.
	Stores Kind[HistoryQuery, Store] = "stores"
	// IgnoredConfigs lists the dynamic broker configs that are stored, and have no effect.
	IgnoredConfigs Kind[Query, IgnoredConfig] = "ignored-configs"
	// Settings has the value in force of each cluster-wide setting. It needs DescribeConfigs instead, except for Query.ACLDefault.
	Settings Kind[SettingsQuery, Setting] = "settings"
	// Disagreements lists where the processes' files or clocks differ. Without DescribeConfigs, it hides the files' values.
	Disagreements Kind[Query, Disagreement] = "disagreements"
)

// Store is the state of a tiering instance's object store.
type Store struct {
	Instance int32 `json:"instance"`
	// Failure says why the store cannot be used; empty if it can.
	Failure string `json:"failure,omitempty"`
	// Full is the error with which the store refuses uploads for lack of room.
	Full string `json:"full,omitempty"`
	// Unencrypted says why no records are uploaded, if the store ignores rsm.config.sse.
	Unencrypted string `json:"unencrypted,omitempty"`
	// BlockedShards counts the shards that delete nothing, because the store has refused their claims since they were loaded.
	BlockedShards int `json:"blocked_shards,omitempty"`
	// WrongStore means that the store answers, but is not the one with the cluster's objects.
	WrongStore bool `json:"wrong_store,omitempty"`
	// IgnoresBucket means that the settings name a bucket, while the store is a directory.
	IgnoresBucket bool `json:"ignores_bucket,omitempty"`
	// ColdClass is a storage class that segments get, and that bills reads and a minimum duration. LockDays is the default retention
	// of the bucket's Object Lock. Only an instance with compacted partitions sets them, as far as it may read the bucket's settings.
	ColdClass string `json:"cold_class,omitempty"`
	LockDays  int    `json:"lock_days,omitempty"`
	// Location names the bucket or the directory.
	Location string `json:"location,omitempty"`
	// History has each SampleInterval of the last HistoryLength, oldest first.
	History []StoreSample `json:"history,omitempty"`
}

// IgnoredConfig is a dynamic broker config without effect.
type IgnoredConfig struct {
	// Node is a node's id, or empty for the defaults of all nodes.
	Node   string `json:"node,omitempty"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Setting is a cluster-wide setting.
type Setting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Default string `json:"default"`
	Source  string `json:"source"`
	// Service is the one whose files give the value, and Files are those of its processes that name it.
	Service string   `json:"service"`
	Files   []string `json:"files,omitempty"`
}

// AllowEveryone is the setting that decides about resources without ACLs.
const AllowEveryone = "allow.everyone.if.no.acl.found"

// The values of Setting.Source.
const (
	FromDynamicConfig = "cluster"
	FromFile          = "file"
	FromDefault       = "default"
	FromRemovedLine   = "kept"
	// FromDifferentFiles means that each process applies its own file. The value is that of one of them.
	FromDifferentFiles = "disputed"
)

// DisagreementKind says what comes of a difference.
type DisagreementKind string

// The kinds of disagreements.
const (
	// NotInForce means that a file names another value than the cluster applies.
	NotInForce DisagreementKind = "not-in-force"
	// Unprotected is NotInForce for a file that asks for an authorizer, or for a longer retention.
	Unprotected DisagreementKind = "unprotected"
	// Kept means that a value stays although its line has been removed.
	Kept DisagreementKind = "kept"
	// Prolonged means that a retention comes from the file of another service than its own, because that asks for more.
	Prolonged DisagreementKind = "prolonged"
	// MissingLine means that a file lacks a line, so that the value would be lost with the processes that have it.
	MissingLine DisagreementKind = "missing-line"
	// Inherited means that a gateway has super users that its file does not list.
	Inherited DisagreementKind = "inherited"
	// Closed means that a gateway without the authorizer denies everything on a listener that has no login.
	Closed DisagreementKind = "closed"
	// Disputed means that an upgraded cluster has no value yet, because its files differ.
	Disputed DisagreementKind = "disputed"
	// Mismatch is a difference in what each process takes from its own file.
	Mismatch DisagreementKind = "mismatch"
	// Unread means that a key is in no file of a service that reads it.
	Unread DisagreementKind = "unread"
	// Undeclared means that a process has not sent its settings. It has no key.
	Undeclared DisagreementKind = "undeclared"
	// WrongClock means that a process's clock is off, so that it goes by the cluster's time.
	WrongClock DisagreementKind = "wrong-clock"
	// TimeJumped means that most clocks have jumped ahead. Nothing is deleted by age until the other value.
	TimeJumped DisagreementKind = "time-jumped"
	// Overridden means that a dynamic config takes the place of a file's line.
	Overridden DisagreementKind = "overridden"
	// OlderRelease means that a process does not take the cluster's authorizer or retention.
	OlderRelease DisagreementKind = "older-release"
	// MissingKey means that a controller's key file cannot restore all recovery points.
	MissingKey DisagreementKind = "missing-key"
	// Pending means that an upgraded cluster has not stored its settings yet. It has neither a key nor a process.
	Pending DisagreementKind = "pending"
)

// Disagreement is a difference between the file or the clock of a process, and the cluster or another process.
type Disagreement struct {
	Kind       DisagreementKind `json:"kind"`
	Key        string           `json:"key,omitempty"`
	Process    string           `json:"process"`
	Value      string           `json:"value"`
	Other      string           `json:"other,omitempty"`
	OtherValue string           `json:"other_value"`
	// Service names those in whose files the key belongs.
	Service string `json:"service,omitempty"`
	// Source is a process whose file gives the cluster its value.
	Source string `json:"source,omitempty"`
}

// WithoutValues returns the disagreement for those who may not see its values.
func (d Disagreement) WithoutValues() Disagreement {
	d.Value = "one value"
	d.OtherValue = "another"
	return d
}

// Runbook names the page that says what to do.
func (d Disagreement) Runbook() string {
	if d.Kind == WrongClock || d.Kind == TimeJumped {
		return "clocks-differ"
	}
	return "settings-differ"
}

// String describes the disagreement.
func (d Disagreement) String() string {
	difference := fmt.Sprintf("%s has %s, but %s has %s", d.Process, cmp.Or(d.Value, "none"), d.Other, cmp.Or(d.OtherValue, "none"))
	if d.Source != "" {
		difference += " from " + d.Source
	}
	switch d.Kind {
	case Undeclared:
		return d.Process + " has not sent its settings"
	case Pending:
		return "each process still follows its own file"
	case Unread:
		return fmt.Sprintf("%s: it is in the file of %s, but belongs in the files of %s", d.Key, d.Process, d.Service)
	case TimeJumped:
		return fmt.Sprintf("%s: the time has jumped ahead and is now %s, so nothing is deleted by age until %s", d.Key, d.Value, d.OtherValue)
	case Mismatch, Closed, WrongClock, Overridden, MissingKey:
		return d.Key + ": " + difference
	default:
		return fmt.Sprintf("%s: %s; it belongs in the files of %s", d.Key, difference, d.Service)
	}
}

// UploadsKeepFailing is part of Store.Full if the store itself does not say that it is full.
const UploadsKeepFailing = "uploads keep failing while listings work"
