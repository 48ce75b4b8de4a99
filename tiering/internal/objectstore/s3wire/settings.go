// Package s3wire holds what the S3 clients share: their settings, the connections they use, and what S3's errors mean.
//
// It owns those; it must never make a request itself.
package s3wire

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// Settings say where the bucket is and how it is used.
type Settings struct {
	Bucket string
	// Endpoint is the URL of a non-Amazon store; empty means Amazon's regional endpoint.
	Endpoint  string
	Region    string
	PathStyle bool

	// AccessKey, SecretKey and SessionToken are the credentials. If unset, they come from CredentialsFile and Profile, or else
	// the environment, the default files, a web identity token, or the machine's role.
	AccessKey       string
	SecretKey       string
	SessionToken    string
	CredentialsFile string
	Profile         string
	// Reread, unless nil, returns the present value of a setting, which may refer to a file.
	Reread func(key string) string

	// CAFile holds the CA certificates used to verify the store, replacing the system roots.
	CAFile string
	// OnVersioned, unless nil, is called for each response that shows the bucket to be versioned.
	OnVersioned func()

	StorageClass string
	// SSE is the server-side encryption: empty, AES256 or aws:kms; SSEKeyID the key for the latter, empty for the default.
	SSE      string
	SSEKeyID string

	// KeyPrefix is the prefix of the setting names, for messages.
	KeyPrefix string

	// MaxConnections is how many connections stay open between requests.
	MaxConnections int
}

// Check validates settings; each problem names its setting.
func (s *Settings) Check() error {
	var errs []error
	if s.Bucket == "" {
		errs = append(errs, errors.New(s.KeyPrefix+"bucket is not set: it names the bucket for the segments"))
	}
	if s.Endpoint != "" {
		if u, err := url.Parse(s.Endpoint); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Path != "" && u.Path != "/" {
			errs = append(errs, fmt.Errorf("%sendpoint is %q: expected a URL without a path, such as https://s3.example.com:9000", s.KeyPrefix, s.Endpoint))
		}
	}
	if (s.AccessKey == "") != (s.SecretKey == "") {
		errs = append(errs, fmt.Errorf("%[1]saccess.key and %[1]ssecret.key: set both, or none to use other credentials", s.KeyPrefix))
	}
	if s.AccessKey != "" && s.CredentialsFile != "" {
		errs = append(errs, fmt.Errorf("%[1]saccess.key and %[1]scredentials.file: set only one of them", s.KeyPrefix))
	}
	if s.SSEKeyID != "" && s.SSE != "aws:kms" {
		errs = append(errs, fmt.Errorf("%[1]ssse.kms.key.id: it needs %[1]ssse=aws:kms", s.KeyPrefix))
	}
	if s.Endpoint == "" { // other stores may use these names for classes that can be read
		errs = append(errs, s.CheckStorageClass())
	}
	return errors.Join(errs...)
}

// CheckStorageClass refuses Amazon's archive classes.
func (s *Settings) CheckStorageClass() error {
	if class := strings.ToUpper(s.StorageClass); blob.IsArchiveClass(class) {
		return fmt.Errorf("%sstorage.class is %s, whose objects cannot be read without a restore: use STANDARD_IA or GLACIER_IR", s.KeyPrefix, class)
	}
	return nil
}

// ClassOf returns the storage class to ask for; empty for the bucket's.
func (s *Settings) ClassOf(o *blob.PutObject) string {
	if o.DefaultClass {
		return ""
	}
	return s.StorageClass
}

// CheckEndpoint requires an endpoint, for stores that have no default.
func (s *Settings) CheckEndpoint() error {
	if s.Endpoint == "" {
		return errors.New(s.KeyPrefix + "endpoint is not set: it is the URL of the store, such as https://minio.example.com:9000")
	}
	return nil
}

// Client creates the HTTP client. It follows no redirects of its own, and has no timeouts: those belong to each request.
func (s *Settings) Client() (*http.Client, error) {
	connections, err := newPool(s)
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: transport{connections, s.OnVersioned}}, nil
}
