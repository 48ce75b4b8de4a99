package metarecord

import "chancery.example/chancery.git/services/kafka/uuid"

// RegisterServiceRecord makes a gateway, coordinator or tiering instance a member, or replaces its registration. A new
// registration is fenced until a ServiceChangeRecord says otherwise.
type RegisterServiceRecord struct {
	// Kind is that of proto/controller/v1.
	Kind          int8
	ID            int32
	Epoch         int64
	IncarnationID uuid.UUID
	EndPoints     []Endpoint
	Rack          *string
	Version       string
	Fenced        bool
	// Host is the name of a gateway's host or pod. It is tagged, so releases before 0.8 skip it.
	Host string `tag:"0"`
}

// RecordType is RegisterService.
func (*RegisterServiceRecord) RecordType() Type { return RegisterService }

// ServiceChangeRecord fences or unfences a member.
type ServiceChangeRecord struct {
	Kind   int8
	ID     int32
	Epoch  int64
	Fenced bool
}

// RecordType is ServiceChange.
func (*ServiceChangeRecord) RecordType() Type { return ServiceChange }

// UnregisterServiceRecord ends a membership.
type UnregisterServiceRecord struct {
	Kind  int8
	ID    int32
	Epoch int64
}

// RecordType is UnregisterService.
func (*UnregisterServiceRecord) RecordType() Type { return UnregisterService }

// ShardRecord assigns a coordinator shard to an instance, or to nobody when Owner is -1. Each one has a higher epoch than
// the one before it for the same shard.
type ShardRecord struct {
	// Kind is that of proto/coordinator/v1.
	Kind  int8
	Shard int32
	Owner int32
	Epoch int32
}

// RecordType is Shard.
func (*ShardRecord) RecordType() Type { return Shard }
