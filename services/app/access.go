package app

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	transportv1 "chancery.example/chancery.git/proto/transport/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/kafka/api"
)

// callers says which services may call each gRPC method under mutual TLS. A method without a row is refused. A standby
// controller checks the calls that it relays to the active one, which then sees the role of a controller.
var callers = map[string][]mtls.Role{
	healthv1.Health_Check_FullMethodName:   mtls.Services(),
	transportv1.Calls_Carry_FullMethodName: mtls.Services(), // Each carried call is checked by its own row.

	controllerv1.Controller_Handle_FullMethodName:           mtls.Services(),
	controllerv1.Controller_FollowMetadata_FullMethodName:   mtls.Services(),
	controllerv1.Controller_ReportTenants_FullMethodName:    mtls.Services(),
	controllerv1.Controller_DeclareSettings_FullMethodName:  mtls.Services(),
	controllerv1.Controller_CompareClocks_FullMethodName:    mtls.Services(),
	controllerv1.Controller_ReportLinks_FullMethodName:      mtls.Services(),
	controllerv1.Controller_RegisterService_FullMethodName:  {mtls.Gateway, mtls.Coordinator, mtls.Tiering, mtls.Mirroring, mtls.Controller},
	controllerv1.Controller_ServiceHeartbeat_FullMethodName: {mtls.Gateway, mtls.Coordinator, mtls.Tiering, mtls.Mirroring, mtls.Controller},
	controllerv1.Controller_ReportQuotas_FullMethodName:     {mtls.Gateway, mtls.Controller},
	controllerv1.Controller_ReportLoad_FullMethodName:       {mtls.Storage, mtls.Controller},
	controllerv1.Controller_JoinQuorum_FullMethodName:       {mtls.Controller},
	controllerv1.Controller_RaiseEpochs_FullMethodName:      {mtls.Controller},
	controllerv1.Controller_Backup_FullMethodName:           {mtls.Tiering, mtls.Controller},

	coordinatorv1.Coordinator_Handle_FullMethodName:      {mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring},
	coordinatorv1.Coordinator_HoldMarkers_FullMethodName: {mtls.Tiering},

	storagev1.Storage_Append_FullMethodName:               {mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring},
	storagev1.Storage_Fetch_FullMethodName:                {mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring},
	storagev1.Storage_ListOffsets_FullMethodName:          {mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring},
	storagev1.Storage_OffsetForLeaderEpoch_FullMethodName: {mtls.Gateway, mtls.Storage},
	storagev1.Storage_DeleteRecords_FullMethodName:        {mtls.Gateway, mtls.Coordinator, mtls.Tiering},
	storagev1.Storage_Handle_FullMethodName:               {mtls.Gateway, mtls.Coordinator},
	storagev1.Storage_DescribeTier_FullMethodName:         {mtls.Storage, mtls.Tiering},
	storagev1.Storage_UpdateTier_FullMethodName:           {mtls.Tiering},
	storagev1.Storage_DescribeSegment_FullMethodName:      {mtls.Tiering},
	storagev1.Storage_ReadSegment_FullMethodName:          {mtls.Tiering},
	storagev1.Storage_HoldLogs_FullMethodName:             {mtls.Tiering},
	storagev1.Storage_ReadHeld_FullMethodName:             {mtls.Tiering},
	storagev1.Storage_ReadIntact_FullMethodName:           {mtls.Storage},
	storagev1.Storage_DescribeMirror_FullMethodName:       {mtls.Tiering, mtls.Mirroring},
	storagev1.Storage_EndMirror_FullMethodName:            {mtls.Tiering, mtls.Mirroring},
	storagev1.Storage_ShareAcknowledge_FullMethodName:     {mtls.Gateway},
	storagev1.Storage_ShareForget_FullMethodName:          {mtls.Coordinator},

	reportv1.Reports_Get_FullMethodName:      {mtls.Gateway},
	reportv1.Probes_Probe_FullMethodName:     {mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring},
	reportv1.Relay_Attach_FullMethodName:     {mtls.Gateway},
	reportv1.Relay_Forward_FullMethodName:    {mtls.Gateway},
	reportv1.Backlogs_Measure_FullMethodName: {mtls.Coordinator},

	tieringv1.Relay_Upload_FullMethodName:  {mtls.Gateway},
	tieringv1.Relay_Load_FullMethodName:    {mtls.Tiering},
	tieringv1.Relay_Resolve_FullMethodName: {mtls.Storage},

	tieringv1.Tiering_Read_FullMethodName:       {mtls.Gateway, mtls.Storage, mtls.Tiering, mtls.Mirroring},
	tieringv1.Tiering_FindOffset_FullMethodName: {mtls.Gateway, mtls.Storage},
	tieringv1.Tiering_Confirm_FullMethodName:    {mtls.Storage},
	tieringv1.Tiering_FindEnd_FullMethodName:    {mtls.Storage},
	tieringv1.Peers_Locate_FullMethodName:       {mtls.Tiering},
	tieringv1.Peers_FindAborted_FullMethodName:  {mtls.Tiering},
	tieringv1.Peers_Upload_FullMethodName:       {mtls.Tiering},
	tieringv1.Peers_Pack_FullMethodName:         {mtls.Tiering},
}

// ownRequests are the Kafka requests that each service sends on its own behalf. DescribeQuorum finds the active controller;
// AllocateProducerIds also supplies node ids.
var ownRequests = map[mtls.Role][]kmsg.Key{
	mtls.Gateway: {kmsg.AllocateProducerIDs},
	mtls.Storage: {
		kmsg.DescribeQuorum, kmsg.BrokerRegistration, kmsg.BrokerHeartbeat, kmsg.AlterPartition, kmsg.AssignReplicasToDirs,
		kmsg.CreateTopics, kmsg.AddPartitionsToTxn, kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState,
		kmsg.ReadShareGroupStateSummary,
	},
	mtls.Coordinator: {
		kmsg.DescribeQuorum, kmsg.AllocateProducerIDs, kmsg.AddPartitionsToTxn, kmsg.WriteTxnMarkers,
		kmsg.InitializeShareGroupState, kmsg.DeleteShareGroupState, kmsg.ReadShareGroupStateSummary,
	},
	mtls.Tiering: {kmsg.DescribeQuorum, kmsg.AllocateProducerIDs, kmsg.CreateTopics, kmsg.IncrementalAlterConfigs, kmsg.OffsetCommit},
	mtls.Mirroring: {
		kmsg.DescribeQuorum, kmsg.AllocateProducerIDs, kmsg.IncrementalAlterConfigs, kmsg.CreateTopics, kmsg.CreateACLs, kmsg.DeleteACLs,
		kmsg.AlterClientQuotas, kmsg.ListGroups, kmsg.OffsetFetch, kmsg.OffsetCommit, kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets,
		kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.DeleteShareGroupOffsets,
	},
}

// memberKinds are what each service registers and follows the metadata as.
var memberKinds = map[mtls.Role]controllerv1.ServiceKind{
	mtls.Controller:  controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER,
	mtls.Storage:     controllerv1.ServiceKind_SERVICE_KIND_STORAGE,
	mtls.Coordinator: controllerv1.ServiceKind_SERVICE_KIND_COORDINATOR,
	mtls.Tiering:     controllerv1.ServiceKind_SERVICE_KIND_TIERING,
	mtls.Mirroring:   controllerv1.ServiceKind_SERVICE_KIND_MIRRORING,
	mtls.Gateway:     controllerv1.ServiceKind_SERVICE_KIND_GATEWAY,
}

// authorize implements transport.Options.Authorize.
func authorize(caller mtls.Role, method string, request any) error {
	if !slices.Contains(callers[method], caller) {
		return fmt.Errorf("the role %s may not call %s", caller, method)
	}
	if r, ok := request.(*controllerv1.FollowMetadataRequest); ok && len(r.GetRelayed()) > 0 && caller != mtls.Controller {
		return fmt.Errorf("the role %s may not acknowledge metadata for others", caller)
	}
	switch r := request.(type) {
	case *commonv1.Envelope:
		return authorizeEnvelope(caller, r)
	case interface{ GetEnvelope() *commonv1.Envelope }:
		return authorizeEnvelope(caller, r.GetEnvelope())
	case interface {
		GetKind() controllerv1.ServiceKind
	}:
		relayed := caller == mtls.Controller && method != controllerv1.Controller_FollowMetadata_FullMethodName
		if r.GetKind() != memberKinds[caller] && !relayed {
			return fmt.Errorf("the role %s may not act as %s", caller, r.GetKind())
		}
	}
	return nil
}

// authorizeEnvelope decides whose word on an envelope's principal and trusted flag counts. Gateways and controllers authenticate
// clients, so they may forward what their listeners serve. Beyond that a service may send only its own requests.
func authorizeEnvelope(caller mtls.Role, e *commonv1.Envelope) error {
	key := kmsg.Key(e.GetApiKey())
	spec := api.Lookup(e.GetApiKey())
	if spec == nil {
		return nil // The handler answers UNSUPPORTED_VERSION.
	}
	if caller == mtls.Controller || caller == mtls.Gateway && spec.On&api.Broker != 0 || slices.Contains(ownRequests[caller], key) {
		return nil
	}
	return fmt.Errorf("the role %s may not send %s", caller, spec.Name)
}
