package app

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/transport"
)

// controllerConfig builds a controller's config from the settings.
func controllerConfig(p *parts) (controllerd.Config, error) {
	n := p.node
	c := controllerd.DefaultConfig()
	c.NodeID = p.id
	c.ClusterID = configdef.ClusterID.Of(n)
	c.Dir = configdef.MetadataLogDir.Of(n)
	c.Address = p.address(localController)
	c.EtcdEndpoints = configdef.ControllerEtcdEndpoints.Of(n)
	c.EtcdPrefix = configdef.ControllerEtcdPrefix.Of(n)
	c.EtcdCompactionInterval = configdef.ControllerEtcdCompactionIntervalMs.Duration(n)
	c.EtcdUsername = configdef.ControllerEtcdUsername.Of(n)
	c.EtcdPassword = configdef.ControllerEtcdPassword.Of(n)
	c.EtcdTLS = tlsconfig.Settings{
		KeystoreLocation: configdef.ControllerEtcdSSLKeystoreLocation.Of(n), TruststoreLocation: configdef.ControllerEtcdSSLTruststoreLocation.Of(n),
	}
	c.SingleProcess = p.inOneProcess()
	c.DefaultListener = p.hasDefaultListener()
	c.SessionTimeout = configdef.BrokerSessionTimeoutMs.Duration(n)
	c.Properties = p.settings.Map()
	c.Users = p.users
	if configdef.ControllerQuorumElectionTimeoutMs.IsSet(n) {
		// Kafka's default is tuned for KRaft, so only an explicit value applies.
		c.ElectionTimeout = configdef.ControllerQuorumElectionTimeoutMs.Duration(n)
	}
	// A process that runs everything is a quorum of one, which needs no port, even if a shared file lists other voters.
	if p.inOneProcess() {
		return c, nil
	}
	for _, text := range configdef.ControllerQuorumVoters.Of(n) {
		v, err := parseVoter(text)
		if err != nil {
			return c, fmt.Errorf("controller.quorum.voters: %w", err)
		}
		c.Voters = append(c.Voters, v)
	}
	if len(c.Voters) == 0 && len(c.EtcdEndpoints) == 0 {
		targets, err := bootstrapControllers(n)
		if err != nil {
			return c, err
		}
		c.JoinTargets = slices.DeleteFunc(targets, func(a string) bool { return a == c.Address })
	}
	c.QuorumAddress = configdef.ControllerQuorumListener.Of(n)
	return c, nil
}

// parseVoter reads "id@host:port".
func parseVoter(text string) (controllerd.Voter, error) {
	id, address, ok := strings.Cut(text, "@")
	n, err := strconv.ParseInt(id, 10, 32)
	if !ok || err != nil || n < 0 {
		return controllerd.Voter{}, fmt.Errorf("%q is not id@host:port, such as 1@ctl1:9093", text)
	}
	if _, _, err := transport.SplitAddress(address); err != nil {
		return controllerd.Voter{}, fmt.Errorf("voter %d: %w", n, err)
	}
	return controllerd.Voter{ID: int32(n), Address: address}, nil
}
