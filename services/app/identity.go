package app

import (
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/transport"
)

// loadIdentity loads the process's certificate; nil if none is configured.
func loadIdentity(o Options) (*mtls.Identity, error) {
	n := o.Settings.Node()
	c := mtls.Config{
		Keystore: configdef.ClusterSSLKeystoreLocation.Of(n), Truststore: configdef.ClusterSSLTruststoreLocation.Of(n),
		Mode: mtls.Mode(configdef.ClusterSSLMode.Of(n)), Logger: o.Logger,
	}
	if !hasCertificates(n) && (c.Mode == plaintextMode || !configdef.ClusterSSLMode.IsSet(n)) {
		return nil, nil
	}
	if c.Keystore == "" || c.Truststore == "" {
		return nil, errors.New("TLS between services needs both cluster.ssl.keystore.location and cluster.ssl.truststore.location; " +
			"'chancery certs' creates such files")
	}
	id, err := mtls.Load(c)
	if err != nil {
		return nil, fmt.Errorf("TLS between services: %w", err)
	}
	want := []mtls.Role{mtls.Role(o.Target)}
	if o.Target == All {
		want = mtls.Services() // Only the admin port uses it.
	}
	if !slices.Contains(want, id.Role()) {
		return nil, fmt.Errorf("cluster.ssl.keystore.location: %s has the role %s; expected one of %v", c.Keystore, id.Role(), want)
	}
	return id, nil
}

// clusterID is the id that the metadata has; it is empty until that is here. A wrong cluster.id is left to the follower to report.
func (p *parts) clusterID() string {
	switch {
	case p.controller != nil:
		return p.controller.ClusterID()
	case p.follower == nil || p.follower.Image().Offset() < 0:
		return ""
	}
	return p.follower.Image().ClusterID()
}

// isOtherController reports whether this process is a controller, and knows an address as that of another one.
func (p *parts) isOtherController(address string) bool {
	if p.controller == nil || address == p.grpcAddress {
		return false
	}
	return slices.ContainsFunc(p.controller.Image().Controllers(), func(c *metadata.Controller) bool {
		e, ok := c.Endpoint(metadata.GRPCEndpoint)
		return ok && c.ID != p.id && transport.JoinAddress(e.Host, e.Port) == address
	})
}

// mayHaveACLs reports whether this process's file or the cluster has an authorizer. Without metadata, that cannot be ruled out.
func (p *parts) mayHaveACLs() bool {
	var image metadata.Reader
	switch {
	case hasAuthorizer(p.node):
		return true
	case p.controller != nil:
		image = p.controller.Image()
	case p.follower != nil:
		image = p.follower.Image()
	}
	return image == nil || image.Offset() < 0 || hasAuthorizer(metadata.Configs(image, p.node))
}

// buildCertificates keeps the process's certificate up to date.
func buildCertificates(p *parts) (lifecycle.Service, error) {
	if p.identity == nil {
		return nil, nil
	}
	p.warnings = append(p.warnings, p.identity.Warning)
	p.metrics.Register(func(to *telemetry.Scrape) {
		to.Gauge("chancery_cluster_certificate_expiry_timestamp_seconds", "Unix time at which the certificate for other services expires.",
			p.identity.Expiry().Unix())
		to.Gauge("chancery_cluster_certificate_reload_failed", "1 while the previous certificates for other services stay in use because the new ones do not load.",
			telemetry.OneIf(p.identity.Warning() != nil))
	})
	return p.identity, nil
}
