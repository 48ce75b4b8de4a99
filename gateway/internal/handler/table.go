package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// table binds a handler to every API that a gateway serves and advertises. Names and versions come from package api.
func table() map[kmsg.Key]API {
	type shareOffsetsItem = kmsg.DescribeShareGroupOffsetsRequestGroup
	type shareOffsetsResult = kmsg.DescribeShareGroupOffsetsResponseGroup
	type transactionState = kmsg.DescribeTransactionsResponseTransactionState
	handlers := map[kmsg.Key]API{
		kmsg.Produce:                      {Order: producesOrder, Batched: true, HandleBatch: (*Handlers).produce},
		kmsg.Fetch:                        {Order: fetchesOrder, EndsOnDrain: true, HandleBatch: (*Handlers).fetch},
		kmsg.ListOffsets:                  {Handle: on((*Handlers).listOffsets)},
		kmsg.Metadata:                     {Handle: on((*Handlers).metadata)},
		kmsg.OffsetCommit:                 {Batched: true, HandleBatch: (*Handlers).offsetCommits},
		kmsg.OffsetFetch:                  {Handle: decoding((*Handlers).offsetFetch)},
		kmsg.FindCoordinator:              {Handle: on((*Handlers).findCoordinator)},
		kmsg.JoinGroup:                    {EndsOnDrain: true, Handle: decoding((*Handlers).toGroup)},
		kmsg.Heartbeat:                    {Handle: decoding((*Handlers).toGroup)},
		kmsg.LeaveGroup:                   {Handle: decoding((*Handlers).toGroup)},
		kmsg.SyncGroup:                    {EndsOnDrain: true, Handle: decoding((*Handlers).toGroup)},
		kmsg.DescribeGroups:               {Handle: perID[string, kmsg.DescribeGroupsResponseGroup](metadata.GroupShard)},
		kmsg.ListGroups:                   {Handle: on((*Handlers).listGroups)},
		kmsg.SASLHandshake:                {Handle: on((*Handlers).outsideLogin)},
		kmsg.SASLAuthenticate:             {Handle: on((*Handlers).outsideLogin)},
		kmsg.DescribeUserSCRAMCredentials: {Handle: scanning(on((*Handlers).describeScramCredentials))},
		kmsg.DescribeDelegationToken:      {Handle: scanning(on((*Handlers).describeTokens))},
		kmsg.DescribeClientQuotas:         {Handle: scanning(on((*Handlers).describeClientQuotas))},
		kmsg.ApiVersions:                  {Handle: (*Handlers).apiVersions},
		kmsg.DeleteRecords:                {Handle: on((*Handlers).deleteRecords)},
		kmsg.InitProducerID:               {Handle: on((*Handlers).initProducerID)},
		kmsg.OffsetForLeaderEpoch:         {Handle: on((*Handlers).offsetForLeaderEpoch)},
		kmsg.AddPartitionsToTxn:           {Handle: decoding((*Handlers).addPartitionsToTxn)},
		kmsg.AddOffsetsToTxn:              {Handle: decoding((*Handlers).addOffsetsToTxn)},
		kmsg.EndTxn:                       {Handle: decoding((*Handlers).toTransaction)},
		kmsg.WriteTxnMarkers:              {Handle: on((*Handlers).writeTxnMarkers)},
		kmsg.TxnOffsetCommit:              {Handle: decoding((*Handlers).toGroup)},
		kmsg.DescribeACLs:                 {Handle: scanning(decoding((*Handlers).acls))},
		kmsg.CreateACLs:                   {Handle: decoding((*Handlers).acls)},
		kmsg.DeleteACLs:                   {Handle: decoding((*Handlers).acls)},
		kmsg.DescribeConfigs:              {Handle: on((*Handlers).describeConfigs)},
		kmsg.AlterConfigs:                 {Handle: on((*Handlers).alterConfigs)},
		kmsg.AlterReplicaLogDirs:          {Handle: on((*Handlers).alterReplicaLogDirs)},
		kmsg.DescribeLogDirs:              {Handle: on((*Handlers).describeLogDirs)},
		kmsg.DeleteGroups:                 {Handle: on((*Handlers).deleteGroups)},
		kmsg.IncrementalAlterConfigs:      {Handle: on((*Handlers).incrementalAlterConfigs)},
		kmsg.OffsetDelete:                 {Handle: decoding((*Handlers).toGroup)},
		kmsg.DescribeCluster:              {Handle: on((*Handlers).describeCluster)},
		kmsg.DescribeProducers:            {Handle: on((*Handlers).describeProducers)},
		kmsg.DescribeTransactions:         {Handle: perID[string, transactionState](metadata.TransactionShard)},
		kmsg.ListTransactions:             {Handle: on((*Handlers).listTransactions)},
		kmsg.ConsumerGroupHeartbeat:       {Handle: decoding((*Handlers).toGroup)},
		kmsg.ConsumerGroupDescribe:        {Handle: perID[string, kmsg.ConsumerGroupDescribeResponseGroup](metadata.GroupShard)},
		kmsg.GetTelemetrySubscriptions:    {Handle: on((*Handlers).getTelemetrySubscriptions)},
		kmsg.PushTelemetry:                {Handle: on((*Handlers).pushTelemetry)},
		kmsg.ListConfigResources:          {Handle: scanning(on((*Handlers).listConfigResources))},
		kmsg.DescribeTopicPartitions:      {Handle: scanning(on((*Handlers).describeTopicPartitions))},

		kmsg.ShareGroupHeartbeat:       {Handle: decoding((*Handlers).toShareGroup)},
		kmsg.ShareGroupDescribe:        {Handle: perID[string, kmsg.ShareGroupDescribeResponseGroup](metadata.GroupShard)},
		kmsg.DescribeShareGroupOffsets: {Handle: perID[shareOffsetsItem, shareOffsetsResult](metadata.GroupShard)},
		kmsg.AlterShareGroupOffsets:    {Handle: decoding((*Handlers).toShareGroup)},
		kmsg.DeleteShareGroupOffsets:   {Handle: decoding((*Handlers).toGroup)},

		kmsg.StreamsGroupHeartbeat:                 {Handle: on((*Handlers).streamsGroupHeartbeat)},
		kmsg.StreamsGroupDescribe:                  {Handle: perID[string, kmsg.StreamsGroupDescribeResponseGroup](metadata.GroupShard)},
		kmsg.StreamsGroupTopologyDescriptionUpdate: {Handle: decoding((*Handlers).toGroup)},
		kmsg.ShareFetch:                            {Order: watchedOrder, EndsOnDrain: true, Handle: decoding((*Handlers).shareFetch)},
		kmsg.ShareAcknowledge:                      {Handle: on((*Handlers).shareAcknowledge)},
		kmsg.InitializeShareGroupState:             {Handle: on((*Handlers).shareState)},
		kmsg.ReadShareGroupState:                   {Handle: on((*Handlers).shareState)},
		kmsg.WriteShareGroupState:                  {Handle: on((*Handlers).shareState)},
		kmsg.DeleteShareGroupState:                 {Handle: on((*Handlers).shareState)},
		kmsg.ReadShareGroupStateSummary:            {Handle: on((*Handlers).shareState)},
	}
	// The other APIs that both kinds of listener have are the active controller's.
	for spec := range api.On(api.Broker) {
		if _, own := handlers[kmsg.Key(spec.Key)]; !own && spec.On&api.Controller != 0 {
			handlers[kmsg.Key(spec.Key)] = API{Handle: decoding((*Handlers).toController)}
		}
	}
	return handlers
}
