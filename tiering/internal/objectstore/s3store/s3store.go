// Package s3store keeps objects in a bucket of Amazon S3, or of a store that speaks its protocol, with Amazon's client.
//
// It owns that client and its credentials. Each method makes one request; it must never retry by itself.
package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/s3wire"
)

// Store is a bucket.
type Store struct {
	client   *s3.Client
	http     *http.Client
	settings s3wire.Settings
	// credentials is the current cache of credentials. After a failure that may be due to them, outdated is set, and the next request loads
	// the configuration again with options, and replaces the cache.
	credentials atomic.Pointer[aws.CredentialsCache]
	outdated    atomic.Bool
	options     []func(*config.LoadOptions) error
	renewal     s3wire.Renewal
	signer      *signer
}

var (
	_ blob.Store      = (*Store)(nil)
	_ blob.Versioned  = (*Store)(nil)
	_ blob.Multipart  = (*Store)(nil)
	_ blob.Unfinished = (*Store)(nil)
)

// Open creates a client. It asks the store nothing yet.
func Open(ctx context.Context, settings s3wire.Settings) (*Store, error) {
	if err := settings.Check(); err != nil {
		return nil, err
	}
	if settings.CAFile == "" {
		settings.CAFile = os.Getenv("AWS_CA_BUNDLE") // matches Amazon's own client
	}
	client, err := settings.Client()
	if err != nil {
		return nil, err
	}
	options := []func(*config.LoadOptions) error{
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }),
		config.WithRequestChecksumCalculation(aws.RequestChecksumCalculationWhenRequired),
		// Reads are ranges, which the client cannot check; blocks have checksums of their own.
		config.WithResponseChecksumValidation(aws.ResponseChecksumValidationWhenRequired),
	}
	if settings.Region != "" {
		options = append(options, config.WithRegion(settings.Region))
	}
	if settings.Profile != "" && settings.CredentialsFile == "" {
		options = append(options, config.WithSharedConfigProfile(settings.Profile))
	}
	if settings.NamesKeys() {
		options = append(options, config.WithCredentialsProvider(namedKeys(&settings)))
	} else {
		options = append(options, config.WithCredentialsCacheOptions(renewEarly))
	}
	loaded, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("configuration of the S3 client: %w", err)
	}
	if loaded.Region == "" {
		return nil, errors.New(settings.KeyPrefix + "region is not set, and neither is AWS_REGION: it names the region of the bucket; stores that are not Amazon's take us-east-1")
	}
	s := &Store{http: client, settings: settings, options: options, signer: newSigner()}
	s.credentials.Store(cacheOf(loaded.Credentials))
	loaded.Credentials = aws.CredentialsProviderFunc(s.retrieveCredentials)
	s.client = s3.NewFromConfig(loaded, func(o *s3.Options) {
		o.HTTPClient = client
		o.Logger = logging.Nop{} // The SDK would write to standard error, beside the log. Failures arrive as errors.
		o.HTTPSignerV4 = s.signer
		o.UsePathStyle = settings.PathStyle
		if settings.Endpoint != "" {
			o.BaseEndpoint = aws.String(settings.Endpoint)
		}
	})
	return s, nil
}

// cacheOf returns the cache that a configuration has. Wrapping it in another would keep invalidations from reaching it.
func cacheOf(provider aws.CredentialsProvider) *aws.CredentialsCache {
	if cache, ok := provider.(*aws.CredentialsCache); ok {
		return cache
	}
	return aws.NewCredentialsCache(provider)
}

// renewCredentials loads the configuration again, because Amazon's client reads the default files only then.
func (s *Store) renewCredentials(ctx context.Context) {
	loaded, err := config.LoadDefaultConfig(ctx, s.options...)
	if err != nil { // A file may be half written. The next refusal brings another try.
		s.credentials.Load().Invalidate()
		return
	}
	s.credentials.Store(cacheOf(loaded.Credentials))
}

func renewEarly(o *aws.CredentialsCacheOptions) {
	o.ExpiryWindow = max(o.ExpiryWindow, s3wire.RenewalMargin)
}

func (s *Store) retrieveCredentials(ctx context.Context) (aws.Credentials, error) {
	if s.outdated.Swap(false) {
		s.renewCredentials(ctx)
	}
	c, err := s.credentials.Load().Retrieve(ctx)
	if err != nil {
		return c, s3wire.NoCredentials(err)
	}
	return c, nil
}

// namedKeys provides the keys that the settings name.
func namedKeys(s *s3wire.Settings) aws.CredentialsProviderFunc {
	return func(context.Context) (aws.Credentials, error) {
		keys, err := s.ReadKeys()
		return aws.Credentials{
			AccessKeyID: keys.Access, SecretAccessKey: keys.Secret, SessionToken: keys.SessionToken,
			CanExpire: !keys.Expires.IsZero(), Expires: keys.Expires,
		}, err
	}
}

// Close releases the connections.
func (s *Store) Close() error {
	s.http.CloseIdleConnections()
	return nil
}

// failed builds an error of objectstore's kinds. Credentials that may be outdated are fetched again for the next request.
func (s *Store) failed(op, key string, err error) error {
	if err == nil {
		return nil
	}
	var (
		status   int
		code     string
		message  string
		answer   interface{ HTTPStatusCode() int }
		apiError smithy.APIError
	)
	if errors.As(err, &answer) {
		status = answer.HTTPStatusCode()
	}
	if errors.As(err, &apiError) {
		code = apiError.ErrorCode()
		message = apiError.ErrorMessage()
	}
	e := s.settings.Failed(op, key, status, code, message, err)
	if s.renewal.IsDue(&s.settings, e) {
		s.outdated.Store(true)
		s.signer.renew()
	}
	return e
}

// unsigned leaves the body out of the signature: its checksum is in a header of its own, which is signed.
func unsigned(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
}

// Put creates an object in one request.
func (s *Store) Put(ctx context.Context, o blob.PutObject) error {
	in := &s3.PutObjectInput{
		Bucket: &s.settings.Bucket, Key: &o.Key, Body: io.NewSectionReader(o.Body, 0, o.Bytes), ContentLength: &o.Bytes,
		Metadata: o.Metadata, StorageClass: types.StorageClass(s.settings.ClassOf(&o)),
		ServerSideEncryption: types.ServerSideEncryption(s.settings.SSE), SSEKMSKeyId: optional(s.settings.SSEKeyID),
	}
	if o.Checksums != blob.NoChecksums {
		in.ChecksumCRC32C = aws.String(s3wire.Checksum(o.CRC32C))
	}
	if o.IfAbsent {
		in.IfNoneMatch = aws.String("*")
	}
	_, err := s.client.PutObject(ctx, in, unsigned)
	return s.failed("put", o.Key, err)
}

func optional(value string) *string {
	if value == "" {
		return nil
	}
	return &value
}

// CreateUpload begins a multipart upload.
func (s *Store) CreateUpload(ctx context.Context, o blob.PutObject) (string, error) {
	in := &s3.CreateMultipartUploadInput{
		Bucket: &s.settings.Bucket, Key: &o.Key, Metadata: o.Metadata, StorageClass: types.StorageClass(s.settings.ClassOf(&o)),
		ServerSideEncryption: types.ServerSideEncryption(s.settings.SSE), SSEKMSKeyId: optional(s.settings.SSEKeyID),
	}
	if o.Checksums != blob.NoChecksums {
		in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc32c
	}
	if o.Checksums == blob.ObjectChecksums {
		in.ChecksumType = types.ChecksumTypeFullObject
	}
	out, err := s.client.CreateMultipartUpload(ctx, in)
	if err != nil {
		return "", s.failed("create_upload", o.Key, err)
	}
	return aws.ToString(out.UploadId), nil
}

// UploadPart uploads a part.
func (s *Store) UploadPart(ctx context.Context, uploadID string, number int32, p blob.PutObject) (blob.Part, error) {
	in := &s3.UploadPartInput{
		Bucket: &s.settings.Bucket, Key: &p.Key, UploadId: &uploadID, PartNumber: &number,
		Body: io.NewSectionReader(p.Body, 0, p.Bytes), ContentLength: &p.Bytes,
	}
	if p.Checksums != blob.NoChecksums {
		in.ChecksumCRC32C = aws.String(s3wire.Checksum(p.CRC32C))
	}
	out, err := s.client.UploadPart(ctx, in, unsigned)
	if err != nil {
		return blob.Part{}, s.failed("upload_part", p.Key, err)
	}
	return blob.Part{Number: number, ETag: aws.ToString(out.ETag), CRC32C: p.CRC32C}, nil
}

// CompleteUpload assembles the object from its parts; the store checks it against the checksum of the whole.
func (s *Store) CompleteUpload(ctx context.Context, uploadID string, parts []blob.Part, o blob.PutObject) error {
	list := make([]types.CompletedPart, len(parts))
	for i := range parts {
		list[i] = types.CompletedPart{PartNumber: &parts[i].Number, ETag: &parts[i].ETag}
		if o.Checksums != blob.NoChecksums {
			list[i].ChecksumCRC32C = aws.String(s3wire.Checksum(parts[i].CRC32C))
		}
	}
	in := &s3.CompleteMultipartUploadInput{
		Bucket: &s.settings.Bucket, Key: &o.Key, UploadId: &uploadID, MultipartUpload: &types.CompletedMultipartUpload{Parts: list},
	}
	if o.Checksums == blob.ObjectChecksums {
		in.ChecksumCRC32C = aws.String(s3wire.Checksum(o.CRC32C))
		in.ChecksumType = types.ChecksumTypeFullObject
		in.MpuObjectSize = &o.Bytes
	}
	if o.IfAbsent {
		in.IfNoneMatch = aws.String("*")
	}
	_, err := s.client.CompleteMultipartUpload(ctx, in)
	return s.failed("complete_upload", o.Key, err)
}

// Get reads a range.
func (s *Store) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	out, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.settings.Bucket, Key: &key, Range: aws.String(s3wire.Range(start, end))})
	if err != nil {
		return nil, 0, s.failed("get", key, err)
	}
	size, err := s3wire.CheckRange(aws.ToString(out.ContentRange), start)
	if err != nil {
		out.Body.Close()
		return nil, 0, &objectstore.Error{Kind: objectstore.ErrTransient, Op: "get", Key: key, Err: err}
	}
	return out.Body, size, nil
}

// Head describes an object.
func (s *Store) Head(ctx context.Context, key string) (blob.Info, error) {
	out, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &s.settings.Bucket, Key: &key})
	if err != nil {
		return blob.Info{}, s.failed("head", key, err)
	}
	info := blob.Info{Key: key, Bytes: aws.ToInt64(out.ContentLength), LastModified: aws.ToTime(out.LastModified), Metadata: make(map[string]string)}
	info.VersionID = aws.ToString(out.VersionId)
	info.StorageClass = string(out.StorageClass)
	info.Encryption = string(out.ServerSideEncryption)
	info.InArchiveTier = out.ArchiveStatus != ""
	for name, value := range out.Metadata {
		info.Metadata[strings.ToLower(name)] = value
	}
	return info, nil
}

// contentMD5 adds the checksum that older stores require of a batch deletion; the SDK sends only CRC-32.
func contentMD5(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, smithyhttp.AddContentChecksumMiddleware)
}

// DeleteOne implements blob.SingleDeleter.
func (s *Store) DeleteOne(ctx context.Context, key, versionID string) error {
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.settings.Bucket, Key: &key, VersionId: optional(versionID)})
	return s.failed("delete", key, err)
}

// Delete deletes objects.
func (s *Store) Delete(ctx context.Context, keys []string) []error {
	return s.DeleteVersions(ctx, blob.Unversioned(keys))
}

// DeleteVersions implements blob.Versioned.
func (s *Store) DeleteVersions(ctx context.Context, versions []blob.Version) []error {
	ids := make([]types.ObjectIdentifier, len(versions))
	for i, v := range versions {
		ids[i] = types.ObjectIdentifier{Key: &v.Key, VersionId: optional(v.ID)}
	}
	out, err := s.client.DeleteObjects(ctx, &s3.DeleteObjectsInput{
		Bucket: &s.settings.Bucket, Delete: &types.Delete{Objects: ids},
	}, contentMD5)
	answers := s3wire.Deletions{}
	if err != nil {
		return answers.Of(versions, s.failed("delete", versions[0].Key, err))
	}
	for _, d := range out.Deleted {
		answers.Note(aws.ToString(d.Key), aws.ToString(d.VersionId), nil)
	}
	for _, e := range out.Errors {
		key := aws.ToString(e.Key)
		err = s.settings.Failed("delete", key, http.StatusInternalServerError, aws.ToString(e.Code), aws.ToString(e.Message), nil)
		if errors.Is(err, objectstore.ErrNotFound) {
			err = nil
		}
		answers.Note(key, aws.ToString(e.VersionId), err)
	}
	return answers.Of(versions, nil)
}

// ListVersions implements blob.Versioned.
func (s *Store) ListVersions(ctx context.Context, prefix string, visit func(blob.Version)) error {
	in := &s3.ListObjectVersionsInput{Bucket: &s.settings.Bucket, Prefix: &prefix}
	for {
		out, err := s.client.ListObjectVersions(ctx, in)
		if err != nil {
			return s.failed("list_versions", prefix, err)
		}
		for _, v := range out.Versions {
			visit(blob.Version{Key: aws.ToString(v.Key), ID: aws.ToString(v.VersionId), IsLatest: aws.ToBool(v.IsLatest)})
		}
		for _, v := range out.DeleteMarkers {
			visit(blob.Version{Key: aws.ToString(v.Key), ID: aws.ToString(v.VersionId), IsLatest: aws.ToBool(v.IsLatest), IsDeleteMarker: true})
		}
		if !aws.ToBool(out.IsTruncated) {
			return nil
		}
		key := aws.ToString(out.NextKeyMarker)
		id := aws.ToString(out.NextVersionIdMarker)
		repeatsPage := key == aws.ToString(in.KeyMarker) && id == aws.ToString(in.VersionIdMarker)
		if key == "" || repeatsPage {
			return s.failed("list_versions", prefix, errors.New("the listing is truncated, but does not say where it goes on"))
		}
		in.KeyMarker = &key
		in.VersionIdMarker = optional(id)
	}
}

// List returns a page.
func (s *Store) List(ctx context.Context, prefix, token string) (blob.Page, error) {
	out, err := s.client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &s.settings.Bucket, Prefix: &prefix, ContinuationToken: optional(token)})
	if err != nil {
		return blob.Page{}, s.failed("list", prefix, err)
	}
	page := blob.Page{Objects: make([]blob.Info, len(out.Contents))}
	for i, o := range out.Contents {
		page.Objects[i] = blob.Info{Key: aws.ToString(o.Key), Bytes: aws.ToInt64(o.Size), LastModified: aws.ToTime(o.LastModified), StorageClass: string(o.StorageClass)}
	}
	if aws.ToBool(out.IsTruncated) {
		page.Next = aws.ToString(out.NextContinuationToken)
		if page.Next == "" {
			return blob.Page{}, s.failed("list", prefix, errors.New("the listing is truncated, but has no continuation token"))
		}
	}
	return page, nil
}

// ListUploads lists multipart uploads that were not finished.
func (s *Store) ListUploads(ctx context.Context, prefix string, visit func(blob.Upload) error) error {
	in := &s3.ListMultipartUploadsInput{Bucket: &s.settings.Bucket, Prefix: &prefix}
	for {
		out, err := s.client.ListMultipartUploads(ctx, in)
		if err != nil {
			return s.failed("list_uploads", prefix, err)
		}
		for _, u := range out.Uploads {
			if err := visit(blob.Upload{Key: aws.ToString(u.Key), UploadID: aws.ToString(u.UploadId), Begun: aws.ToTime(u.Initiated)}); err != nil {
				return err
			}
		}
		if !aws.ToBool(out.IsTruncated) || aws.ToString(out.NextKeyMarker) == "" {
			return nil
		}
		in.KeyMarker = out.NextKeyMarker
		in.UploadIdMarker = out.NextUploadIdMarker
	}
}

// AbortUpload aborts a multipart upload.
func (s *Store) AbortUpload(ctx context.Context, key, uploadID string) error {
	_, err := s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.settings.Bucket, Key: &key, UploadId: &uploadID})
	err = s.failed("abort_upload", key, err)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil
	}
	return err
}
