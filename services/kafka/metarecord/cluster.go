package metarecord

import "chancery.example/chancery.git/services/kafka/uuid"

// Endpoint is where a broker or a controller listens.
type Endpoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// Feature is the range of a feature's levels that a broker or a controller supports.
type Feature struct {
	Name                string
	MinSupportedVersion int16
	MaxSupportedVersion int16
}

// RegisterBrokerRecord makes a broker a member of the cluster, or replaces its registration.
type RegisterBrokerRecord struct {
	BrokerID             int32
	IsMigratingZkBroker  bool `since:"2"`
	IncarnationID        uuid.UUID
	BrokerEpoch          int64
	EndPoints            []Endpoint
	Features             []Feature
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool        `since:"1"`
	LogDirs              []uuid.UUID `tag:"0" since:"3"`
	// CordonedLogDirs is nil until the broker has reported them.
	CordonedLogDirs []uuid.UUID `tag:"1" since:"4" nullable:"true"`
}

// RecordType is RegisterBroker.
func (*RegisterBrokerRecord) RecordType() Type { return RegisterBroker }

// UnregisterBrokerRecord ends a broker's membership.
type UnregisterBrokerRecord struct {
	BrokerID    int32
	BrokerEpoch int64
}

// RecordType is UnregisterBroker.
func (*UnregisterBrokerRecord) RecordType() Type { return UnregisterBroker }

// FenceBrokerRecord takes a broker out of service.
type FenceBrokerRecord struct {
	ID    int32
	Epoch int64
}

// RecordType is FenceBroker.
func (*FenceBrokerRecord) RecordType() Type { return FenceBroker }

// UnfenceBrokerRecord puts a broker into service.
type UnfenceBrokerRecord struct {
	ID    int32
	Epoch int64
}

// RecordType is UnfenceBroker.
func (*UnfenceBrokerRecord) RecordType() Type { return UnfenceBroker }

// The values of BrokerRegistrationChangeRecord's Fenced and InControlledShutdown.
const (
	// FencedNoChange leaves the broker as it is.
	FencedNoChange int8 = 0
	// FencedFence takes the broker out of service, FencedUnfence puts it into service.
	FencedFence   int8 = 1
	FencedUnfence int8 = -1
	// ControlledShutdownNoChange leaves the broker as it is, ControlledShutdownEnter means that it is about to stop.
	ControlledShutdownNoChange int8 = 0
	ControlledShutdownEnter    int8 = 1
)

// BrokerRegistrationChangeRecord changes parts of a broker's registration.
type BrokerRegistrationChangeRecord struct {
	BrokerID             int32
	BrokerEpoch          int64
	Fenced               int8 `tag:"0"`
	InControlledShutdown int8 `tag:"1" since:"1"`
	// LogDirs replaces the log directories unless it is empty.
	LogDirs []uuid.UUID `tag:"2" since:"2"`
	// CordonedLogDirs replaces the cordoned log directories unless it is nil.
	CordonedLogDirs []uuid.UUID `tag:"3" since:"3" nullable:"true"`
}

// RecordType is BrokerRegistrationChange.
func (*BrokerRegistrationChangeRecord) RecordType() Type { return BrokerRegistrationChange }

func (r *BrokerRegistrationChangeRecord) lowestVersion() int16 {
	switch {
	case r.CordonedLogDirs != nil:
		return 3
	case len(r.LogDirs) > 0:
		return 2
	case r.InControlledShutdown != 0:
		return 1
	}
	return 0
}

// RegisterControllerRecord registers a controller.
type RegisterControllerRecord struct {
	ControllerID     int32
	IncarnationID    uuid.UUID
	ZkMigrationReady bool
	EndPoints        []Endpoint
	Features         []Feature
}

// RecordType is RegisterController.
func (*RegisterControllerRecord) RecordType() Type { return RegisterController }

// UnregisterControllerRecord removes a controller's registration.
type UnregisterControllerRecord struct {
	ControllerID int32
}

// RecordType is UnregisterController.
func (*UnregisterControllerRecord) RecordType() Type { return UnregisterController }

// FeatureLevelRecord sets the finalized level of a feature; level 0 switches it off.
type FeatureLevelRecord struct {
	Name         string
	FeatureLevel int16
}

// RecordType is FeatureLevel.
func (*FeatureLevelRecord) RecordType() Type { return FeatureLevel }

// ProducerIDsRecord allocates a block of producer ids to a broker.
type ProducerIDsRecord struct {
	BrokerID    int32
	BrokerEpoch int64
	// NextProducerID is the first id after the block.
	NextProducerID int64
}

// RecordType is ProducerIDs.
func (*ProducerIDsRecord) RecordType() Type { return ProducerIDs }

// NoOpRecord moves the end of the log and changes nothing.
type NoOpRecord struct{}

// RecordType is NoOp.
func (*NoOpRecord) RecordType() Type { return NoOp }

// ZkMigrationStateRecord is left over from clusters that once used ZooKeeper; it has no effect.
type ZkMigrationStateRecord struct {
	ZkMigrationState int8
}

// RecordType is ZkMigrationState.
func (*ZkMigrationStateRecord) RecordType() Type { return ZkMigrationState }

// BeginTransactionRecord opens a transaction: the records up to its end take effect together or not at all.
type BeginTransactionRecord struct {
	Name *string `tag:"0"`
}

// RecordType is BeginTransaction.
func (*BeginTransactionRecord) RecordType() Type { return BeginTransaction }

// EndTransactionRecord commits the open transaction.
type EndTransactionRecord struct{}

// RecordType is EndTransaction.
func (*EndTransactionRecord) RecordType() Type { return EndTransaction }

// AbortTransactionRecord rolls the open transaction back.
type AbortTransactionRecord struct {
	Reason *string `tag:"0"`
}

// RecordType is AbortTransaction.
func (*AbortTransactionRecord) RecordType() Type { return AbortTransaction }
