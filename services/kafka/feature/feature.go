// Package feature is the table of Kafka's feature flags (KIP-584) and the levels that this release supports.
//
// It owns names, ranges and defaults. It must never know which level a cluster has finalized: that is in the metadata image.
package feature

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The names of the features.
const (
	EligibleLeaderReplicasVersion = "eligible.leader.replicas.version"
	GroupVersion                  = "group.version"
	KRaftVersion                  = "kraft.version"
	MetadataVersion               = "metadata.version"
	ShareVersion                  = "share.version"
	StreamsVersion                = "streams.version"
	TransactionVersion            = "transaction.version"
)

// Spec describes one feature.
type Spec struct {
	Name string
	// Min and Max are the supported levels, inclusive. Initial is the level of a new cluster.
	Min, Max, Initial int16
	// MinMetadataVersion is the metadata.version that levels above 0 require.
	MinMetadataVersion int16
}

// All returns every feature, sorted by name.
func All() []Spec {
	return []Spec{
		{Name: EligibleLeaderReplicasVersion, Max: 1, Initial: 1, MinMetadataVersion: 23},
		{Name: GroupVersion, Max: 1, Initial: 1},
		{Name: KRaftVersion, Max: 1}, // A new cluster has the static voters of its configuration.
		{Name: MetadataVersion, Min: 7, Max: 33, Initial: 33},
		{Name: ShareVersion, Max: 2, Initial: 2},
		{Name: StreamsVersion, Max: 1, Initial: 1},
		{Name: TransactionVersion, Max: 2, Initial: 2},
	}
}

// Lookup finds a feature by name.
func Lookup(name string) (Spec, bool) {
	for _, f := range All() {
		if f.Name == name {
			return f, true
		}
	}
	return Spec{}, false
}

// Bootstrap returns the features that a new cluster enables, in log order: metadata.version comes first because it governs how
// later records are read.
func Bootstrap() []Spec {
	first, _ := Lookup(MetadataVersion)
	rest := slices.DeleteFunc(All(), func(f Spec) bool { return f.Initial == 0 || f.Name == MetadataVersion })
	return append([]Spec{first}, rest...)
}

// LossyDowngrade reports whether lowering metadata.version crosses a level that added records or fields.
func LossyDowngrade(from, to int16) bool {
	return slices.ContainsFunc([]int16{8, 11, 13, 14, 15, 17, 23, 30, 32, 33}, func(v int16) bool { return v > to && v <= from })
}

// Advertise adds the supported levels to an ApiVersions response, and those that a cluster has finalized at a metadata offset.
func Advertise(resp *kmsg.ApiVersionsResponse, version int16, finalized map[string]int16, offset int64) {
	for _, f := range All() {
		if f.Min > 0 || version >= 4 {
			resp.SupportedFeatures = append(resp.SupportedFeatures, kmsg.ApiVersionsResponseSupportedFeature{
				Name: f.Name, MinVersion: f.Min, MaxVersion: f.Max,
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(finalized)) {
		if level := finalized[name]; level > 0 {
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{
				Name: name, MinVersionLevel: level, MaxVersionLevel: level,
			})
		}
	}
	resp.FinalizedFeaturesEpoch = offset
}
