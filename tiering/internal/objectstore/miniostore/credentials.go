package miniostore

import (
	"errors"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"chancery.example/chancery.git/tiering/internal/objectstore/s3wire"
)

func credentialsOf(s *s3wire.Settings) *credentials.Credentials {
	file := &credentials.FileAWSCredentials{Filename: s.CredentialsFile, Profile: s.Profile}
	if s.NamesKeys() {
		return credentials.New(&namedKeys{settings: s, file: file})
	}
	return credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.EnvMinio{}, file, &credentials.IAM{}})
}

// namedKeys provides the keys that the settings name. The client calls it under a lock.
type namedKeys struct {
	settings *s3wire.Settings
	// file can also follow a profile that names a credential_process or a single sign-on instead of keys.
	file    *credentials.FileAWSCredentials
	expires time.Time
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *namedKeys) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	keys, err := p.settings.ReadKeys()
	if errors.Is(err, s3wire.ErrNoKeys) {
		if v, err := p.file.RetrieveWithCredContext(c); err == nil && v.AccessKeyID != "" {
			p.expires = v.Expiration.Add(-s3wire.RenewalMargin)
			return v, nil
		}
	}
	if err != nil {
		return credentials.Value{}, s3wire.NoCredentials(err)
	}
	p.expires = keys.Expires
	return credentials.Value{AccessKeyID: keys.Access, SecretAccessKey: keys.Secret, SessionToken: keys.SessionToken, SignerType: credentials.SignatureV4}, nil
}

// Retrieve implements credentials.Provider.
func (p *namedKeys) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (p *namedKeys) IsExpired() bool { return !p.expires.IsZero() && time.Now().After(p.expires) }
