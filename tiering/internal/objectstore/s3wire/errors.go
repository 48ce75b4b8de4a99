package s3wire

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// codes classifies the S3 error codes for which the HTTP status is not enough.
var codes = map[string]error{
	"SlowDown":                               objectstore.ErrThrottled,
	"SlowDownRead":                           objectstore.ErrThrottled,
	"SlowDownWrite":                          objectstore.ErrThrottled,
	"Throttling":                             objectstore.ErrThrottled,
	"ThrottlingException":                    objectstore.ErrThrottled,
	"ThrottledException":                     objectstore.ErrThrottled,
	"RequestThrottled":                       objectstore.ErrThrottled,
	"RequestLimitExceeded":                   objectstore.ErrThrottled,
	"TooManyRequests":                        objectstore.ErrThrottled,
	"TooManyRequestsException":               objectstore.ErrThrottled,
	"BandwidthLimitExceeded":                 objectstore.ErrThrottled,
	"NoSuchKey":                              objectstore.ErrNotFound,
	"NoSuchUpload":                           objectstore.ErrNotFound,
	"KMS.ThrottlingException":                objectstore.ErrThrottled,
	"NoSuchBucket":                           objectstore.ErrRejected,
	"InvalidRange":                           objectstore.ErrCorrupt,
	"RequestTimeout":                         objectstore.ErrTransient,
	"InternalError":                          objectstore.ErrTransient,
	"ServiceUnavailable":                     objectstore.ErrTransient,
	"OperationAborted":                       objectstore.ErrTransient,
	"ConditionalRequestConflict":             objectstore.ErrTransient,
	"IncompleteBody":                         objectstore.ErrTransient,
	"XMinioServerNotInitialized":             objectstore.ErrTransient,
	"BadDigest":                              objectstore.ErrTransient,
	"XAmzContentChecksumMismatch":            objectstore.ErrTransient,
	"XAmzContentSHA256Mismatch":              objectstore.ErrTransient,
	"ExpiredToken":                           objectstore.ErrCredentials,
	"ExpiredTokenException":                  objectstore.ErrCredentials,
	"TokenRefreshRequired":                   objectstore.ErrCredentials,
	"InvalidToken":                           objectstore.ErrCredentials,
	"InvalidAccessKeyId":                     objectstore.ErrCredentials,
	"SignatureDoesNotMatch":                  objectstore.ErrCredentials,
	"AccessDenied":                           objectstore.ErrCredentials,
	"XAdminUserNotFound":                     objectstore.ErrCredentials,
	"RequestTimeTooSkewed":                   objectstore.ErrCredentials,
	"AuthorizationHeaderMalformed":           objectstore.ErrCredentials,
	"UnrecognizedClientException":            objectstore.ErrCredentials,
	"AccountProblem":                         objectstore.ErrCredentials,
	"InvalidObjectState":                     objectstore.ErrArchived,
	"QuotaExceeded":                          objectstore.ErrFull, // Ceph's, with status 403
	"XMinioAdminBucketQuotaExceeded":         objectstore.ErrFull, // with status 400
	"NoSuchLifecycleConfiguration":           objectstore.ErrNotFound,
	"ObjectLockConfigurationNotFoundError":   objectstore.ErrNotFound,
	"NoSuchVersion":                          objectstore.ErrNotFound,
	"RetentionPolicyNotMet":                  objectstore.ErrRejected, // Google's lock, with status 403
	"ObjectLockedByBucketPolicy":             objectstore.ErrRejected, // R2's, with status 409
	"InvalidRequest":                         objectstore.ErrRejected, // MinIO's, inside the answer to a batch deletion
	"AccessDeniedByDefaultEncryptionContext": objectstore.ErrCredentials,
}

// Kind classifies a failed request by S3's error code and the HTTP status, which is 0 if there was no response. Checksum mismatches
// reported by the store are transient: the body was verified when it was read, so it was damaged in transit. Only the store's
// own code makes an object missing or corrupt, never a status: a proxy may have sent that.
func Kind(status int, code string) error {
	if kind, ok := codes[code]; ok {
		return kind
	}
	switch {
	case status == http.StatusNotImplemented:
		return objectstore.ErrRejected
	case status == http.StatusInsufficientStorage:
		return objectstore.ErrFull
	case status == http.StatusTooManyRequests:
		return objectstore.ErrThrottled
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return objectstore.ErrCredentials
	case status == http.StatusNotFound, status == http.StatusRequestedRangeNotSatisfiable:
		return objectstore.ErrTransient
	case status == http.StatusRequestTimeout, status == http.StatusConflict, status < 400, status >= 500:
		return objectstore.ErrTransient
	}
	return objectstore.ErrRejected
}

// Failed builds an error of a kind from what an S3 client has got. message is the store's own; empty when it gave none.
func (s *Settings) Failed(op, key string, status int, code, message string, err error) *objectstore.Error {
	kind := Kind(status, code)
	if errors.Is(err, objectstore.ErrCredentials) {
		kind = objectstore.ErrCredentials // no credentials were available
	}
	var meaning error
	switch {
	case errors.Is(err, errRedirect):
		kind = objectstore.ErrRejected
	case errors.Is(err, errNoVersions):
		kind = objectstore.ErrRejected
		meaning = blob.ErrUnsupported
	case status == http.StatusPreconditionFailed:
		kind = objectstore.ErrRejected
		meaning = blob.ErrExists
	case code == "ConditionalRequestConflict":
		meaning = blob.ErrConflict
	case status == http.StatusServiceUnavailable:
		meaning = blob.ErrUnavailable
	case strings.HasPrefix(code, "KMS."), errors.Is(kind, objectstore.ErrFull): // The trouble is not with a feature of the request.
	case status == http.StatusNotImplemented, status == http.StatusMethodNotAllowed,
		status == http.StatusBadRequest && errors.Is(kind, objectstore.ErrRejected),
		// Each part has been verified, so the store computes the object's checksum in another way.
		op == "complete_upload" && (code == "BadDigest" || code == "XAmzContentChecksumMismatch"):
		kind = objectstore.ErrRejected
		meaning = blob.ErrUnsupported
	}
	return &objectstore.Error{Kind: kind, Op: op, Key: key, Code: code, Err: &cause{s.explain(code, message, err), errors.Join(meaning, err)}}
}

// cause is a condensed S3 client error.
type cause struct {
	text string
	err  error
}

// Error returns the short text.
func (c *cause) Error() string { return c.text }

// Unwrap returns the client's error.
func (c *cause) Unwrap() error { return c.err }

// explain describes what happened, where, and how to fix it.
func (s *Settings) explain(code, message string, err error) string {
	var request *url.Error
	switch {
	case message != "":
	case errors.As(err, &request):
		message = request.Err.Error() // the key is known, and the client's own message adds nothing
	case err != nil:
		message = err.Error()
	}
	text := strings.TrimRight(message, ".") + " (" + s.where() + ")"
	if hint := s.hintFor(code, message, err); hint != "" {
		text += "; " + strings.ReplaceAll(hint, "rsm.config.", s.KeyPrefix)
	}
	return text
}

// where names the bucket.
func (s *Settings) where() string {
	switch {
	case s.Endpoint != "":
		return "bucket " + s.Bucket + " at " + s.Endpoint
	case s.Region != "":
		return "bucket " + s.Bucket + " in " + s.Region
	}
	return "bucket " + s.Bucket
}

// hints maps S3 error codes to remedies.
var hints = map[string]string{ //nolint:gosec // Advice about credentials, not credentials.
	"NoSuchBucket":                 "create the bucket, or name another one with rsm.config.bucket",
	"InvalidBucketName":            "name another bucket with rsm.config.bucket",
	"InvalidAccessKeyId":           "check rsm.config.access.key, or the source of the credentials",
	"SignatureDoesNotMatch":        "check rsm.config.secret.key, or the source of the credentials",
	"AccessDenied":                 "let the credentials read, write, delete and list in the bucket",
	"ExpiredToken":                 "renew the credentials",
	"ExpiredTokenException":        "renew the credentials",
	"RequestTimeTooSkewed":         "set the clock of this machine",
	"AuthorizationHeaderMalformed": "check rsm.config.region",
	"InvalidStorageClass":          "check rsm.config.storage.class",
	"InvalidObjectState":           "the object is archived: restore it, and check rsm.config.storage.class and the bucket's lifecycle rules",
	"NotImplemented":               "if uploads keep failing, check rsm.config.sse and rsm.config.storage.class",
}

// hintFor returns the remedy for an error; empty if none is known.
func (s *Settings) hintFor(code, message string, err error) string {
	if strings.Contains(s.Bucket, "/") && !strings.HasPrefix(s.Bucket, "arn:") {
		return "rsm.config.bucket takes only the bucket's name; a folder goes into rsm.config.prefix"
	}
	if hint, ok := hints[code]; ok {
		return hint
	}
	var (
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		name      *net.DNSError
	)
	switch {
	case errors.Is(err, errRedirect):
		return "set rsm.config.endpoint and rsm.config.region to where the bucket is"
	case errors.Is(err, errNotTheStore):
		return "check rsm.config.endpoint, and any proxy in front of the store"
	case errors.As(err, &authority):
		return "set rsm.config.tls.ca.file to the certificate of the authority that signed the store's"
	case errors.As(err, &host):
		return "use a name in rsm.config.endpoint that the store's certificate has"
	case strings.Contains(message, "server gave HTTP response to HTTPS client"):
		return "the store does not speak TLS: expected http:// in rsm.config.endpoint"
	case strings.Contains(message, "HTTP request to an HTTPS server"):
		return "the store speaks TLS: expected https:// in rsm.config.endpoint"
	case errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &name):
		return "check rsm.config.endpoint, and whether the store runs"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, net.ErrClosed):
		return "a store that speaks TLS wants https:// in rsm.config.endpoint"
	}
	return ""
}

// Deletions has the store's answers to a batch deletion, by key and version id.
type Deletions map[blob.Version]error

// Note records the answer about one object. A store may name a version although the request has named none.
func (d Deletions) Note(key, versionID string, err error) {
	d[blob.Version{Key: key, ID: versionID}] = err
	d[blob.Version{Key: key}] = err
}

// Of returns the errors of the requested objects. One that the response omits may still exist, for example if a proxy responded
// instead of the store; it gets the failure of the whole request, if there was one.
func (d Deletions) Of(objects []blob.Version, failure error) []error {
	errs := make([]error, len(objects))
	for i, o := range objects {
		err, answered := d[blob.Version{Key: o.Key, ID: o.ID}]
		switch {
		case answered:
			errs[i] = err
		case failure != nil:
			errs[i] = failure
		default:
			errs[i] = &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: o.Key, Err: blob.ErrUnanswered}
		}
	}
	return objectstore.AnyFailed(errs)
}

// Checksum formats a CRC-32C for S3.
func Checksum(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

// Range returns the header for the bytes [start, end).
func Range(start, end int64) string { return fmt.Sprintf("bytes=%d-%d", start, end-1) }

// CheckRange parses the header of a range response, which must start at the requested position. It returns the size of the
// whole object, -1 when the store does not know it.
func CheckRange(header string, start int64) (objectBytes int64, err error) {
	rest, ok := strings.CutPrefix(header, "bytes ")
	place, total, ok2 := strings.Cut(rest, "/")
	first, _, ok3 := strings.Cut(place, "-")
	begin, err := strconv.ParseInt(first, 10, 64)
	if !ok || !ok2 || !ok3 || err != nil || begin != start {
		return 0, fmt.Errorf("%w: the response's range is %q, expected one that begins at %d", objectstore.ErrTransient, header, start)
	}
	if total == "*" {
		return -1, nil
	}
	objectBytes, err = strconv.ParseInt(total, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: the response's range is %q", objectstore.ErrTransient, header)
	}
	return objectBytes, nil
}
