package configdef

import (
	"slices"
	"strings"
)

// brokerTable are the configs of brokers, Kafka's and our own, sorted by name.
var brokerTable = table(slices.SortedFunc(slices.Values(slices.Concat(
	processConfigs, networkConfigs, securityConfigs, quotaConfigs, controllerConfigs, logConfigs, replicationConfigs, tieringConfigs,
	groupConfigs, transactionConfigs, observabilityConfigs, balancerConfigs, mirroringConfigs, schemaConfigs,
)), func(a, b Def) int { return strings.Compare(a.Name, b.Name) }))
