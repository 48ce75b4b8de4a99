// Package errcode is the one table of Kafka's error codes and the one place where they become Go errors and
// gRPC statuses.
//
// It owns the numbers and names of the protocol; it must never decide which code fits a situation: that is the
// job of the package that detects it.
package errcode

import "strconv"

// Code is an error code of the Kafka protocol, as clients see it on the wire.
type Code int16

// The error codes of Apache Kafka 4.4. The table below says what each one means.
const (
	UnknownServerError                     Code = -1
	None                                   Code = 0
	OffsetOutOfRange                       Code = 1
	CorruptMessage                         Code = 2
	UnknownTopicOrPartition                Code = 3
	InvalidFetchSize                       Code = 4
	LeaderNotAvailable                     Code = 5
	NotLeaderOrFollower                    Code = 6
	RequestTimedOut                        Code = 7
	BrokerNotAvailable                     Code = 8
	ReplicaNotAvailable                    Code = 9
	MessageTooLarge                        Code = 10
	StaleControllerEpoch                   Code = 11
	OffsetMetadataTooLarge                 Code = 12
	NetworkException                       Code = 13
	CoordinatorLoadInProgress              Code = 14
	CoordinatorNotAvailable                Code = 15
	NotCoordinator                         Code = 16
	InvalidTopicException                  Code = 17
	RecordListTooLarge                     Code = 18
	NotEnoughReplicas                      Code = 19
	NotEnoughReplicasAfterAppend           Code = 20
	InvalidRequiredAcks                    Code = 21
	IllegalGeneration                      Code = 22
	InconsistentGroupProtocol              Code = 23
	InvalidGroupId                         Code = 24
	UnknownMemberId                        Code = 25
	InvalidSessionTimeout                  Code = 26
	RebalanceInProgress                    Code = 27
	InvalidCommitOffsetSize                Code = 28
	TopicAuthorizationFailed               Code = 29
	GroupAuthorizationFailed               Code = 30
	ClusterAuthorizationFailed             Code = 31
	InvalidTimestamp                       Code = 32
	UnsupportedSaslMechanism               Code = 33
	IllegalSaslState                       Code = 34
	UnsupportedVersion                     Code = 35
	TopicAlreadyExists                     Code = 36
	InvalidPartitions                      Code = 37
	InvalidReplicationFactor               Code = 38
	InvalidReplicaAssignment               Code = 39
	InvalidConfig                          Code = 40
	NotController                          Code = 41
	InvalidRequest                         Code = 42
	UnsupportedForMessageFormat            Code = 43
	PolicyViolation                        Code = 44
	OutOfOrderSequenceNumber               Code = 45
	DuplicateSequenceNumber                Code = 46
	InvalidProducerEpoch                   Code = 47
	InvalidTxnState                        Code = 48
	InvalidProducerIdMapping               Code = 49
	InvalidTransactionTimeout              Code = 50
	ConcurrentTransactions                 Code = 51
	TransactionCoordinatorFenced           Code = 52
	TransactionalIdAuthorizationFailed     Code = 53
	SecurityDisabled                       Code = 54
	OperationNotAttempted                  Code = 55
	KafkaStorageError                      Code = 56
	LogDirNotFound                         Code = 57
	SaslAuthenticationFailed               Code = 58
	UnknownProducerId                      Code = 59
	ReassignmentInProgress                 Code = 60
	DelegationTokenAuthDisabled            Code = 61
	DelegationTokenNotFound                Code = 62
	DelegationTokenOwnerMismatch           Code = 63
	DelegationTokenRequestNotAllowed       Code = 64
	DelegationTokenAuthorizationFailed     Code = 65
	DelegationTokenExpired                 Code = 66
	InvalidPrincipalType                   Code = 67
	NonEmptyGroup                          Code = 68
	GroupIdNotFound                        Code = 69
	FetchSessionIdNotFound                 Code = 70
	InvalidFetchSessionEpoch               Code = 71
	ListenerNotFound                       Code = 72
	TopicDeletionDisabled                  Code = 73
	FencedLeaderEpoch                      Code = 74
	UnknownLeaderEpoch                     Code = 75
	UnsupportedCompressionType             Code = 76
	StaleBrokerEpoch                       Code = 77
	OffsetNotAvailable                     Code = 78
	MemberIdRequired                       Code = 79
	PreferredLeaderNotAvailable            Code = 80
	GroupMaxSizeReached                    Code = 81
	FencedInstanceId                       Code = 82
	EligibleLeadersNotAvailable            Code = 83
	ElectionNotNeeded                      Code = 84
	NoReassignmentInProgress               Code = 85
	GroupSubscribedToTopic                 Code = 86
	InvalidRecord                          Code = 87
	UnstableOffsetCommit                   Code = 88
	ThrottlingQuotaExceeded                Code = 89
	ProducerFenced                         Code = 90
	ResourceNotFound                       Code = 91
	DuplicateResource                      Code = 92
	UnacceptableCredential                 Code = 93
	InconsistentVoterSet                   Code = 94
	InvalidUpdateVersion                   Code = 95
	FeatureUpdateFailed                    Code = 96
	PrincipalDeserializationFailure        Code = 97
	SnapshotNotFound                       Code = 98
	PositionOutOfRange                     Code = 99
	UnknownTopicId                         Code = 100
	DuplicateBrokerRegistration            Code = 101
	BrokerIdNotRegistered                  Code = 102
	InconsistentTopicId                    Code = 103
	InconsistentClusterId                  Code = 104
	TransactionalIdNotFound                Code = 105
	FetchSessionTopicIdError               Code = 106
	IneligibleReplica                      Code = 107
	NewLeaderElected                       Code = 108
	OffsetMovedToTieredStorage             Code = 109
	FencedMemberEpoch                      Code = 110
	UnreleasedInstanceId                   Code = 111
	UnsupportedAssignor                    Code = 112
	StaleMemberEpoch                       Code = 113
	MismatchedEndpointType                 Code = 114
	UnsupportedEndpointType                Code = 115
	UnknownControllerId                    Code = 116
	UnknownSubscriptionId                  Code = 117
	TelemetryTooLarge                      Code = 118
	InvalidRegistration                    Code = 119
	TransactionAbortable                   Code = 120
	InvalidRecordState                     Code = 121
	ShareSessionNotFound                   Code = 122
	InvalidShareSessionEpoch               Code = 123
	FencedStateEpoch                       Code = 124
	InvalidVoterKey                        Code = 125
	DuplicateVoter                         Code = 126
	VoterNotFound                          Code = 127
	InvalidRegularExpression               Code = 128
	RebootstrapRequired                    Code = 129
	StreamsInvalidTopology                 Code = 130
	StreamsInvalidTopologyEpoch            Code = 131
	StreamsTopologyFenced                  Code = 132
	ShareSessionLimitReached               Code = 133
	GroupDeletionFailed                    Code = 134
	StreamsTopologyDescriptionUpdateFailed Code = 135
	ControllerIdNotRegistered              Code = 136
)

type entry struct {
	name      string
	retriable bool
	message   string
}

var table = map[Code]entry{
	UnknownServerError:                     {"UNKNOWN_SERVER_ERROR", false, "Unexpected failure inside the broker."},
	None:                                   {"NONE", false, "Success."},
	OffsetOutOfRange:                       {"OFFSET_OUT_OF_RANGE", false, "Fetch or delete offset below log start or above the end."},
	CorruptMessage:                         {"CORRUPT_MESSAGE", true, "Bad CRC, bad size, keyless record on a compacted topic or otherwise broken batch."},
	UnknownTopicOrPartition:                {"UNKNOWN_TOPIC_OR_PARTITION", true, "Topic or partition unknown here, or hidden by ACLs."},
	InvalidFetchSize:                       {"INVALID_FETCH_SIZE", false, "Negative fetch size."},
	LeaderNotAvailable:                     {"LEADER_NOT_AVAILABLE", true, "Partition has no leader for now."},
	NotLeaderOrFollower:                    {"NOT_LEADER_OR_FOLLOWER", true, "This broker does not lead (or hold) the partition."},
	RequestTimedOut:                        {"REQUEST_TIMED_OUT", true, "Operation did not finish within its timeout."},
	BrokerNotAvailable:                     {"BROKER_NOT_AVAILABLE", false, "Broker unreachable (not sent by current brokers)."},
	ReplicaNotAvailable:                    {"REPLICA_NOT_AVAILABLE", true, "Replica missing for a log directory or metadata request."},
	MessageTooLarge:                        {"MESSAGE_TOO_LARGE", false, "Record batch over max.message.bytes."},
	StaleControllerEpoch:                   {"STALE_CONTROLLER_EPOCH", false, "Controller changed during the operation."},
	OffsetMetadataTooLarge:                 {"OFFSET_METADATA_TOO_LARGE", false, "Offset metadata string over offset.metadata.max.bytes."},
	NetworkException:                       {"NETWORK_EXCEPTION", true, "Client side: connection lost before the response."},
	CoordinatorLoadInProgress:              {"COORDINATOR_LOAD_IN_PROGRESS", true, "Coordinator still loads its partition."},
	CoordinatorNotAvailable:                {"COORDINATOR_NOT_AVAILABLE", true, "Coordinator unknown or not yet created."},
	NotCoordinator:                         {"NOT_COORDINATOR", true, "This broker does not coordinate that group or transactional id."},
	InvalidTopicException:                  {"INVALID_TOPIC_EXCEPTION", false, "Illegal topic name or operation on an internal topic."},
	RecordListTooLarge:                     {"RECORD_LIST_TOO_LARGE", false, "Batch larger than a segment."},
	NotEnoughReplicas:                      {"NOT_ENOUGH_REPLICAS", true, "In-sync replicas below min.insync.replicas, nothing written."},
	NotEnoughReplicasAfterAppend:           {"NOT_ENOUGH_REPLICAS_AFTER_APPEND", true, "Written, but in-sync replicas fell below the minimum before the ack."},
	InvalidRequiredAcks:                    {"INVALID_REQUIRED_ACKS", false, "Acks not 0, 1 or -1."},
	IllegalGeneration:                      {"ILLEGAL_GENERATION", false, "Generation of the member is outdated."},
	InconsistentGroupProtocol:              {"INCONSISTENT_GROUP_PROTOCOL", false, "Protocol type or assignor list does not fit the group."},
	InvalidGroupId:                         {"INVALID_GROUP_ID", false, "Empty or illegal group id."},
	UnknownMemberId:                        {"UNKNOWN_MEMBER_ID", false, "Member id not in the group."},
	InvalidSessionTimeout:                  {"INVALID_SESSION_TIMEOUT", false, "Session timeout outside group.min/max.session.timeout.ms."},
	RebalanceInProgress:                    {"REBALANCE_IN_PROGRESS", false, "Rebalance under way, member must rejoin."},
	InvalidCommitOffsetSize:                {"INVALID_COMMIT_OFFSET_SIZE", false, "Offset commit record too large."},
	TopicAuthorizationFailed:               {"TOPIC_AUTHORIZATION_FAILED", false, "Topic authorization failed."},
	GroupAuthorizationFailed:               {"GROUP_AUTHORIZATION_FAILED", false, "Group authorization failed."},
	ClusterAuthorizationFailed:             {"CLUSTER_AUTHORIZATION_FAILED", false, "Cluster authorization failed."},
	InvalidTimestamp:                       {"INVALID_TIMESTAMP", false, "Record timestamp outside the allowed window, or set with LogAppendTime."},
	UnsupportedSaslMechanism:               {"UNSUPPORTED_SASL_MECHANISM", false, "SASL mechanism not enabled."},
	IllegalSaslState:                       {"ILLEGAL_SASL_STATE", false, "Request not allowed in this SASL step."},
	UnsupportedVersion:                     {"UNSUPPORTED_VERSION", false, "Request version not supported."},
	TopicAlreadyExists:                     {"TOPIC_ALREADY_EXISTS", false, "Topic exists already."},
	InvalidPartitions:                      {"INVALID_PARTITIONS", false, "Partition count below 1 or not an increase."},
	InvalidReplicationFactor:               {"INVALID_REPLICATION_FACTOR", false, "Replication factor below 1 or above the brokers alive."},
	InvalidReplicaAssignment:               {"INVALID_REPLICA_ASSIGNMENT", false, "Manual replica assignment broken."},
	InvalidConfig:                          {"INVALID_CONFIG", false, "Config name or value refused."},
	NotController:                          {"NOT_CONTROLLER", true, "Request needs the active controller."},
	InvalidRequest:                         {"INVALID_REQUEST", false, "Malformed or contradictory request."},
	UnsupportedForMessageFormat:            {"UNSUPPORTED_FOR_MESSAGE_FORMAT", false, "Message format too old for the request."},
	PolicyViolation:                        {"POLICY_VIOLATION", false, "Create or alter policy plugin refused."},
	OutOfOrderSequenceNumber:               {"OUT_OF_ORDER_SEQUENCE_NUMBER", false, "Gap in the sequence numbers of the producer."},
	DuplicateSequenceNumber:                {"DUPLICATE_SEQUENCE_NUMBER", false, "Sequence number already written (client treats it as success)."},
	InvalidProducerEpoch:                   {"INVALID_PRODUCER_EPOCH", false, "Producer epoch too old."},
	InvalidTxnState:                        {"INVALID_TXN_STATE", false, "Transactional call not allowed in the current state."},
	InvalidProducerIdMapping:               {"INVALID_PRODUCER_ID_MAPPING", false, "Producer id does not belong to that transactional id."},
	InvalidTransactionTimeout:              {"INVALID_TRANSACTION_TIMEOUT", false, "Transaction timeout above transaction.max.timeout.ms."},
	ConcurrentTransactions:                 {"CONCURRENT_TRANSACTIONS", true, "Previous transaction of the id not finished yet."},
	TransactionCoordinatorFenced:           {"TRANSACTION_COORDINATOR_FENCED", false, "Marker from an outdated transaction coordinator."},
	TransactionalIdAuthorizationFailed:     {"TRANSACTIONAL_ID_AUTHORIZATION_FAILED", false, "Transactional Id authorization failed."},
	SecurityDisabled:                       {"SECURITY_DISABLED", false, "Authorizer not configured."},
	OperationNotAttempted:                  {"OPERATION_NOT_ATTEMPTED", false, "Skipped because another part of the batch failed."},
	KafkaStorageError:                      {"KAFKA_STORAGE_ERROR", true, "Disk or log directory failure on the leader."},
	LogDirNotFound:                         {"LOG_DIR_NOT_FOUND", false, "Log directory path unknown."},
	SaslAuthenticationFailed:               {"SASL_AUTHENTICATION_FAILED", false, "SASL credentials refused."},
	UnknownProducerId:                      {"UNKNOWN_PRODUCER_ID", false, "Producer state gone, for example after retention."},
	ReassignmentInProgress:                 {"REASSIGNMENT_IN_PROGRESS", false, "Another reassignment of the partition is under way."},
	DelegationTokenAuthDisabled:            {"DELEGATION_TOKEN_AUTH_DISABLED", false, "Delegation tokens off (no secret key)."},
	DelegationTokenNotFound:                {"DELEGATION_TOKEN_NOT_FOUND", false, "Token unknown."},
	DelegationTokenOwnerMismatch:           {"DELEGATION_TOKEN_OWNER_MISMATCH", false, "Principal neither owns nor may renew the token."},
	DelegationTokenRequestNotAllowed:       {"DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", false, "Token requests not allowed over this channel."},
	DelegationTokenAuthorizationFailed:     {"DELEGATION_TOKEN_AUTHORIZATION_FAILED", false, "Delegation Token authorization failed."},
	DelegationTokenExpired:                 {"DELEGATION_TOKEN_EXPIRED", false, "Token expired."},
	InvalidPrincipalType:                   {"INVALID_PRINCIPAL_TYPE", false, "Principal type other than User."},
	NonEmptyGroup:                          {"NON_EMPTY_GROUP", false, "Group still has members."},
	GroupIdNotFound:                        {"GROUP_ID_NOT_FOUND", false, "Group does not exist."},
	FetchSessionIdNotFound:                 {"FETCH_SESSION_ID_NOT_FOUND", true, "Fetch session unknown to this broker."},
	InvalidFetchSessionEpoch:               {"INVALID_FETCH_SESSION_EPOCH", true, "Fetch session epoch not the expected one."},
	ListenerNotFound:                       {"LISTENER_NOT_FOUND", true, "Leader has no endpoint for the listener the client used."},
	TopicDeletionDisabled:                  {"TOPIC_DELETION_DISABLED", false, "Delete.topic.enable is false."},
	FencedLeaderEpoch:                      {"FENCED_LEADER_EPOCH", true, "Leader epoch of the client is older."},
	UnknownLeaderEpoch:                     {"UNKNOWN_LEADER_EPOCH", true, "Leader epoch of the client is newer."},
	UnsupportedCompressionType:             {"UNSUPPORTED_COMPRESSION_TYPE", false, "Client version cannot read the compression of the data."},
	StaleBrokerEpoch:                       {"STALE_BROKER_EPOCH", false, "Broker epoch outdated (broker to controller)."},
	OffsetNotAvailable:                     {"OFFSET_NOT_AVAILABLE", true, "New leader cannot yet vouch for the end offset."},
	MemberIdRequired:                       {"MEMBER_ID_REQUIRED", false, "First join: retry with the member id returned."},
	PreferredLeaderNotAvailable:            {"PREFERRED_LEADER_NOT_AVAILABLE", true, "Preferred leader not alive or not in sync."},
	GroupMaxSizeReached:                    {"GROUP_MAX_SIZE_REACHED", false, "Group at its member limit."},
	FencedInstanceId:                       {"FENCED_INSTANCE_ID", false, "Static member id taken over by a newer instance."},
	EligibleLeadersNotAvailable:            {"ELIGIBLE_LEADERS_NOT_AVAILABLE", true, "No eligible leader for the election."},
	ElectionNotNeeded:                      {"ELECTION_NOT_NEEDED", true, "Leader already as wanted."},
	NoReassignmentInProgress:               {"NO_REASSIGNMENT_IN_PROGRESS", false, "Nothing to cancel."},
	GroupSubscribedToTopic:                 {"GROUP_SUBSCRIBED_TO_TOPIC", false, "A member still subscribes to the topic."},
	InvalidRecord:                          {"INVALID_RECORD", false, "Record refused by validation."},
	UnstableOffsetCommit:                   {"UNSTABLE_OFFSET_COMMIT", true, "Transactional offsets pending for the partition."},
	ThrottlingQuotaExceeded:                {"THROTTLING_QUOTA_EXCEEDED", true, "Controller mutation quota exceeded, retry after throttle time."},
	ProducerFenced:                         {"PRODUCER_FENCED", false, "A newer producer with this transactional id exists."},
	ResourceNotFound:                       {"RESOURCE_NOT_FOUND", false, "Named resource does not exist."},
	DuplicateResource:                      {"DUPLICATE_RESOURCE", false, "Resource named twice in the request."},
	UnacceptableCredential:                 {"UNACCEPTABLE_CREDENTIAL", false, "SCRAM credential unacceptable (for example iterations)."},
	InconsistentVoterSet:                   {"INCONSISTENT_VOTER_SET", false, "Sender or receiver is not a voter."},
	InvalidUpdateVersion:                   {"INVALID_UPDATE_VERSION", false, "Feature level outside the supported range."},
	FeatureUpdateFailed:                    {"FEATURE_UPDATE_FAILED", false, "Feature update refused."},
	PrincipalDeserializationFailure:        {"PRINCIPAL_DESERIALIZATION_FAILURE", false, "Forwarded principal unreadable."},
	SnapshotNotFound:                       {"SNAPSHOT_NOT_FOUND", false, "Snapshot gone."},
	PositionOutOfRange:                     {"POSITION_OUT_OF_RANGE", false, "Snapshot position outside the file."},
	UnknownTopicId:                         {"UNKNOWN_TOPIC_ID", true, "Topic id unknown here."},
	DuplicateBrokerRegistration:            {"DUPLICATE_BROKER_REGISTRATION", false, "Another live broker uses this id."},
	BrokerIdNotRegistered:                  {"BROKER_ID_NOT_REGISTERED", false, "Broker id not registered."},
	InconsistentTopicId:                    {"INCONSISTENT_TOPIC_ID", true, "Topic id differs from the one on disk or in the session."},
	InconsistentClusterId:                  {"INCONSISTENT_CLUSTER_ID", false, "Cluster id differs."},
	TransactionalIdNotFound:                {"TRANSACTIONAL_ID_NOT_FOUND", false, "Transactional id unknown."},
	FetchSessionTopicIdError:               {"FETCH_SESSION_TOPIC_ID_ERROR", true, "Fetch session mixes topic names and ids."},
	IneligibleReplica:                      {"INELIGIBLE_REPLICA", false, "Proposed ISR has a fenced or shutting-down broker."},
	NewLeaderElected:                       {"NEW_LEADER_ELECTED", false, "ISR change accepted but a new leader was elected."},
	OffsetMovedToTieredStorage:             {"OFFSET_MOVED_TO_TIERED_STORAGE", false, "Offset only in tiered storage (to followers)."},
	FencedMemberEpoch:                      {"FENCED_MEMBER_EPOCH", false, "Member epoch fenced: give up partitions and rejoin with epoch 0."},
	UnreleasedInstanceId:                   {"UNRELEASED_INSTANCE_ID", false, "Static id still held by another member."},
	UnsupportedAssignor:                    {"UNSUPPORTED_ASSIGNOR", false, "Assignor unknown to the coordinator."},
	StaleMemberEpoch:                       {"STALE_MEMBER_EPOCH", false, "Member epoch outdated: refresh by heartbeat and retry."},
	MismatchedEndpointType:                 {"MISMATCHED_ENDPOINT_TYPE", false, "Endpoint type of the listener differs from the one asked for."},
	UnsupportedEndpointType:                {"UNSUPPORTED_ENDPOINT_TYPE", false, "Endpoint type unknown."},
	UnknownControllerId:                    {"UNKNOWN_CONTROLLER_ID", false, "Controller id unknown."},
	UnknownSubscriptionId:                  {"UNKNOWN_SUBSCRIPTION_ID", false, "Telemetry subscription id outdated."},
	TelemetryTooLarge:                      {"TELEMETRY_TOO_LARGE", false, "Telemetry payload over telemetry.max.bytes."},
	InvalidRegistration:                    {"INVALID_REGISTRATION", false, "Controller refused the registration."},
	TransactionAbortable:                   {"TRANSACTION_ABORTABLE", false, "Abort the transaction, then go on."},
	InvalidRecordState:                     {"INVALID_RECORD_STATE", false, "Acknowledgement does not fit the record state."},
	ShareSessionNotFound:                   {"SHARE_SESSION_NOT_FOUND", true, "Share session unknown to this broker."},
	InvalidShareSessionEpoch:               {"INVALID_SHARE_SESSION_EPOCH", true, "Share session epoch not the expected one."},
	FencedStateEpoch:                       {"FENCED_STATE_EPOCH", false, "Share state epoch outdated."},
	InvalidVoterKey:                        {"INVALID_VOTER_KEY", false, "Voter key differs."},
	DuplicateVoter:                         {"DUPLICATE_VOTER", false, "Voter exists already."},
	VoterNotFound:                          {"VOTER_NOT_FOUND", false, "Voter unknown."},
	InvalidRegularExpression:               {"INVALID_REGULAR_EXPRESSION", false, "RE2 expression does not compile."},
	RebootstrapRequired:                    {"REBOOTSTRAP_REQUIRED", false, "Client metadata outdated: bootstrap again."},
	StreamsInvalidTopology:                 {"STREAMS_INVALID_TOPOLOGY", false, "Streams topology invalid."},
	StreamsInvalidTopologyEpoch:            {"STREAMS_INVALID_TOPOLOGY_EPOCH", false, "Streams topology epoch invalid."},
	StreamsTopologyFenced:                  {"STREAMS_TOPOLOGY_FENCED", false, "Streams topology epoch outdated."},
	ShareSessionLimitReached:               {"SHARE_SESSION_LIMIT_REACHED", true, "Share sessions at their limit on this broker."},
	GroupDeletionFailed:                    {"GROUP_DELETION_FAILED", false, "Group not deleted; message says why."},
	StreamsTopologyDescriptionUpdateFailed: {"STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED", false, "Topology description not stored; message says why."},
	ControllerIdNotRegistered:              {"CONTROLLER_ID_NOT_REGISTERED", false, "Controller id not registered."},
}

// Name is the code's name in Kafka's protocol, such as NOT_LEADER_OR_FOLLOWER.
func (c Code) Name() string {
	if e, ok := table[c]; ok {
		return e.name
	}
	return "UNKNOWN_ERROR_CODE_" + strconv.Itoa(int(c))
}

// Retriable reports whether Kafka's clients retry after this code.
func (c Code) Retriable() bool { return table[c].retriable }

// Message is the code's default message.
func (c Code) Message() string { return table[c].message }

// String is the code's name.
func (c Code) String() string { return c.Name() }
