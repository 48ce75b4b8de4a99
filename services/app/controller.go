package app

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/rpc/transport"
)

// controllerConfig builds a controller's config from the settings.
func controllerConfig(p *parts) (controllerd.Config, error) {
	n := p.node
	c := controllerd.DefaultConfig()
	c.NodeID = p.id
	c.ClusterID = n.String("cluster.id")
	c.Dir = n.String("metadata.log.dir")
	c.Address = p.address(localController)
	c.EtcdEndpoints = n.List("controller.etcd.endpoints")
	c.EtcdPrefix = n.String("controller.etcd.prefix")
	c.EtcdCompactionInterval = n.Duration("controller.etcd.compaction.interval.ms")
	c.EtcdUsername = n.String("controller.etcd.username")
	c.EtcdPassword = n.String("controller.etcd.password")
	c.EtcdTLS = tlsconfig.Settings{
		KeystoreLocation: n.String("controller.etcd.ssl.keystore.location"), TruststoreLocation: n.String("controller.etcd.ssl.truststore.location"),
	}
	c.SingleProcess = p.inOneProcess()
	c.DefaultListener = p.hasDefaultListener()
	c.SessionTimeout = n.Duration("broker.session.timeout.ms")
	c.Properties = p.settings.Map()
	c.Users = p.users
	if n.IsSet("controller.quorum.election.timeout.ms") {
		// Kafka's default is tuned for KRaft, so only an explicit value applies.
		c.ElectionTimeout = n.Duration("controller.quorum.election.timeout.ms")
	}
	// A process that runs everything is a quorum of one, which needs no port, even if a shared file lists other voters.
	if p.inOneProcess() {
		return c, nil
	}
	for _, text := range n.List("controller.quorum.voters") {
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
	c.QuorumAddress = n.String("controller.quorum.listener")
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
