package rules

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Bootstrap returns the first records of a new cluster, as one that is formatted with Kafka 4.4 has them.
func (m *Manager) Bootstrap() Decision {
	if m.settings.Backup != nil {
		d := restored(m.settings.Backup)
		d.Records = append(d.Records, metadata.BackupStageRecord(recovery.Unconfirmed)) // A node may register before RaiseEpochs has done this.
		return d
	}
	if p := m.settings.Point; p != nil {
		return m.fromPoint(p)
	}
	name := "Bootstrap records"
	records := []metarecord.Record{&metarecord.BeginTransactionRecord{Name: &name}}
	for _, f := range feature.Bootstrap() {
		records = append(records, &metarecord.FeatureLevelRecord{Name: f.Name, FeatureLevel: f.Initial})
	}
	for _, user := range m.settings.BootstrapUsers {
		records = append(records, user)
	}
	if len(m.settings.Takeover) == 0 { // Logs that are taken over are an existing cluster.
		records = append(records, metadata.InitialModeRecord(balance.Full))
	}
	records = append(records, clustersettings.Founded(), clustersettings.Converted())
	minISR := strconv.Itoa(configdef.MinInsyncReplicas.Of(m.settings.Node))
	records = append(records,
		&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: minInsyncReplicas, Value: &minISR},
		&metarecord.EndTransactionRecord{})
	return Decision{Records: records}
}

// Convert lets a cluster from before release 0.9, or one that is restored from its backup, keep tiering's metadata in index objects.
func (m *Manager) Convert() Decision {
	if clustersettings.IsConverted(m.image) {
		return Decision{}
	}
	m.logger.Info("converting the cluster: tiering now moves the metadata of old segments into the object store")
	return Decision{Records: []metarecord.Record{clustersettings.Converted()}}
}

// The upgrade types of UpdateFeatures.
const (
	upgradeOnly     = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

// UpdateFeatures sets the levels of the named features, all or nothing.
func (m *Manager) UpdateFeatures(req *kmsg.UpdateFeaturesRequest) Decision {
	resp := &kmsg.UpdateFeaturesResponse{Version: req.Version}
	proposed := map[string]int16{}
	maps.Copy(proposed, m.image.Features())
	for i := range req.FeatureUpdates {
		proposed[req.FeatureUpdates[i].Feature] = req.FeatureUpdates[i].MaxVersionLevel
	}
	var records []metarecord.Record
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		kind := u.UpgradeType
		if req.Version == 0 {
			kind = upgradeOnly
			if u.AllowDowngrade {
				kind = safeDowngrade
			}
		}
		updated, err := m.updateFeature(u.Feature, u.MaxVersionLevel, kind, proposed)
		if err != nil {
			resp.ErrorCode = int16(errcode.Of(err))
			resp.ErrorMessage = kmsg.StringPtr("The update failed for all features since the following feature had an error: " + errcode.Text(err))
			return Decision{Reply: resp}
		}
		records = append(records, updated...)
	}
	for i := 0; req.Version <= 1 && i < len(req.FeatureUpdates); i++ {
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: req.FeatureUpdates[i].Feature})
	}
	if req.ValidateOnly {
		records = nil
	}
	return Decision{Records: records, Atomic: true, Reply: resp}
}

func (m *Manager) updateFeature(name string, level int16, kind int8, proposed map[string]int16) ([]metarecord.Record, error) {
	refuse := func(format string, args ...any) error {
		return errcode.InvalidUpdateVersion.Errorf("Invalid update version %d for feature %s. %s", level, name, fmt.Sprintf(format, args...))
	}
	if kind < upgradeOnly || kind > unsafeDowngrade {
		return nil, refuse("The controller does not support the given upgrade type.")
	}
	if level < 0 {
		return nil, refuse("A feature version cannot be less than 0.")
	}
	if reason := m.reasonNotSupported(name, level); reason != "" {
		return nil, refuse("%s", reason)
	}
	now := m.image.FeatureLevel(name)
	switch {
	case level < now && kind == upgradeOnly:
		return nil, refuse("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case level > now && kind != upgradeOnly:
		return nil, refuse("Can't downgrade to a newer version.")
	}
	switch name {
	case feature.MetadataVersion:
		return m.updateMetadataVersion(now, level, kind)
	case feature.KRaftVersion:
		if level < now {
			return nil, refuse("Can't downgrade the version of this feature.")
		}
	default:
		f, known := feature.Lookup(name)
		switch {
		case !known:
			return nil, refuse("Feature %s not found.", name)
		case level > 0 && proposed[feature.MetadataVersion] < f.MinMetadataVersion:
			return nil, refuse("%s could not be set to %d because it depends on %s level %d", name, level, feature.MetadataVersion, f.MinMetadataVersion)
		}
	}
	var records []metarecord.Record
	if name == feature.EligibleLeaderReplicasVersion && level > 0 {
		records = m.elrSafety()
	}
	return append(records, &metarecord.FeatureLevelRecord{Name: name, FeatureLevel: level}), nil
}

// reasonNotSupported names a node that does not support a feature level; empty if all do.
func (m *Manager) reasonNotSupported(name string, level int16) string {
	check := func(who string, r metadata.VersionRange) string {
		switch {
		case level >= r.Min && level <= r.Max:
			return ""
		case r.Max == 0:
			return who + " does not support this feature."
		}
		return fmt.Sprintf("%s only supports versions %d-%d", who, r.Min, r.Max)
	}
	f, _ := feature.Lookup(name)
	if reason := check(fmt.Sprintf("Local controller %d", m.settings.ControllerID), metadata.VersionRange{Min: f.Min, Max: f.Max}); reason != "" {
		return reason
	}
	for _, b := range m.image.Brokers() {
		if name == feature.KRaftVersion {
			break // Storage nodes do not vote.
		}
		if reason := check(fmt.Sprintf("Broker %d", b.ID), b.SupportedFeatures[name]); reason != "" {
			return reason
		}
	}
	for _, c := range m.image.Controllers() {
		if c.ID == m.settings.ControllerID {
			continue
		}
		if reason := check(fmt.Sprintf("Controller %d", c.ID), c.SupportedFeatures[name]); reason != "" {
			return reason
		}
	}
	return ""
}

// updateMetadataVersion upgrades, or downgrades if that loses no metadata.
func (m *Manager) updateMetadataVersion(now, level int16, kind int8) ([]metarecord.Record, error) {
	changed := feature.LossyDowngrade(now, level)
	switch {
	case changed && kind == unsafeDowngrade:
		return nil, errcode.InvalidUpdateVersion.Errorf("Unsupported metadata.version downgrade from %d to %d. Unsafe metadata downgrade "+
			"is not supported in this version.", now, level)
	case changed:
		return nil, errcode.InvalidUpdateVersion.Errorf("Unsupported metadata.version downgrade from %d to %d. Refusing to perform the "+
			"requested downgrade because it might delete metadata information.", now, level)
	}
	return []metarecord.Record{&metarecord.FeatureLevelRecord{Name: feature.MetadataVersion, FeatureLevel: level}}, nil
}

// elrSafety returns the records that make min.insync.replicas the same on all brokers, which eligible leaders rely on.
func (m *Manager) elrSafety() []metarecord.Record {
	var records []metarecord.Record
	if _, ok := m.image.Config(metadata.ResourceBroker, "")[minInsyncReplicas]; !ok {
		value := strconv.Itoa(configdef.MinInsyncReplicas.Of(m.node()))
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: minInsyncReplicas, Value: &value})
	}
	for _, name := range m.image.ConfigResources(metadata.ResourceBroker) {
		if _, ok := m.image.Config(metadata.ResourceBroker, name)[minInsyncReplicas]; ok && name != "" {
			records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: name, Name: minInsyncReplicas})
		}
	}
	return records
}

// RegisterController registers a controller and its endpoints. Only controllers may call it.
func (m *Manager) RegisterController(req *kmsg.ControllerRegistrationRequest, trusted bool) Decision {
	resp := &kmsg.ControllerRegistrationResponse{Version: req.Version}
	if !trusted {
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(errcode.ClusterAuthorizationFailed.Err())
		return Decision{Reply: resp}
	}
	record := &metarecord.RegisterControllerRecord{ControllerID: req.ControllerID, IncarnationID: uuid.UUID(req.IncarnationID)}
	for _, l := range req.Listeners {
		record.EndPoints = append(record.EndPoints, metarecord.Endpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range req.Features {
		record.Features = append(record.Features, metarecord.Feature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	return Decision{Records: []metarecord.Record{record}, Reply: resp}
}

// UpdateControllerListeners replaces a controller's client endpoints and keeps its gRPC endpoint.
func (m *Manager) UpdateControllerListeners(id int32, listeners []metarecord.Endpoint) Decision {
	controllers := m.image.Controllers()
	i := slices.IndexFunc(controllers, func(c *metadata.Controller) bool { return c.ID == id })
	if i < 0 {
		return Decision{}
	}
	c := controllers[i]
	record := &metarecord.RegisterControllerRecord{ControllerID: id, IncarnationID: c.IncarnationID}
	if e, ok := c.Endpoint(metadata.GRPCEndpoint); ok {
		record.EndPoints = append(record.EndPoints, e)
	}
	record.EndPoints = append(record.EndPoints, listeners...)
	for _, name := range slices.Sorted(maps.Keys(c.SupportedFeatures)) {
		r := c.SupportedFeatures[name]
		record.Features = append(record.Features, metarecord.Feature{Name: name, MinSupportedVersion: r.Min, MaxSupportedVersion: r.Max})
	}
	return Decision{Records: []metarecord.Record{record}}
}

// UnregisterController removes a controller's registration.
func (m *Manager) UnregisterController(req *kmsg.UnregisterControllerRequest) Decision {
	resp := &kmsg.UnregisterControllerResponse{Version: req.Version}
	if !slices.ContainsFunc(m.image.Controllers(), func(c *metadata.Controller) bool { return c.ID == req.ControllerID }) {
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(errcode.ControllerIdNotRegistered.Errorf("Controller ID %d is not currently registered.", req.ControllerID))
		return Decision{Reply: resp}
	}
	return Decision{Records: []metarecord.Record{&metarecord.UnregisterControllerRecord{ControllerID: req.ControllerID}}, Reply: resp}
}

// ControllerFeatures returns the features that this controller supports, for its registration.
func ControllerFeatures() []kmsg.ControllerRegistrationRequestFeature {
	var list []kmsg.ControllerRegistrationRequestFeature
	for _, f := range feature.All() {
		list = append(list, kmsg.ControllerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return list
}
