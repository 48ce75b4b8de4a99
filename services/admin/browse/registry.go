package browse

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/kafka/schema"
)

const (
	registryTimeout = 5 * time.Second
	// failureMaxAge is how long a failed lookup is remembered.
	failureMaxAge = 30 * time.Second
	// maxAnswerBytes bounds an answer of the registry.
	maxAnswerBytes   = 16 << 20
	maxCachedSchemas = 1000
)

// ErrRegistry marks that the registry did not answer or refused to. It says nothing about the record, unlike an unknown id.
var ErrRegistry = errors.New("cannot use the schema registry")

var errNotRegistered = errors.New("not in the registry")

// RegistryConfig says how to reach a schema registry with Confluent's API.
type RegistryConfig struct {
	// URL may hold a user and password, and may end in /contexts/NAME.
	URL string
	// UserInfo is user:password.
	UserInfo    string
	BearerToken string
	TLS         *tls.Config
}

// Registry decodes and encodes Avro, Protobuf and JSON Schema records. It is safe for concurrent use; nil decodes by look alone.
type Registry struct {
	client *sr.Client
	host   string

	mu      sync.Mutex
	schemas map[schemaID]cachedSchema
	// outage is the last failure to reach the registry. It stands in for all ids, so that each does not wait for its own timeout.
	outage cachedSchema
}

// schemaID is how a record names its schema. Each context of a registry counts its own ids, and the subject selects the context.
type schemaID struct {
	schema.ID
	subject string
}

type cachedSchema struct {
	codec
	err     error
	fetched time.Time
}

// NewRegistry does not connect yet.
func NewRegistry(c RegistryConfig) (*Registry, error) {
	base, err := url.Parse(c.URL)
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("the schema registry's URL must look like http://host:8081 or https://user:password@host")
	}
	if user, password, ok := strings.Cut(c.UserInfo, ":"); ok {
		base.User = url.UserPassword(user, password)
	}
	transport := boundedTransport{&http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.TLS, IdleConnTimeout: failureMaxAge}}
	client, err := sr.NewClient(sr.URLs(base.String()), sr.BearerToken(c.BearerToken), sr.UserAgent("chancery"),
		sr.HTTPClient(&http.Client{Timeout: registryTimeout, Transport: transport, CheckRedirect: sameServer}))
	return &Registry{client: client, host: base.Host, schemas: map[schemaID]cachedSchema{}}, err
}

// sameServer keeps whoever runs a registry, such as a tenant, from sending the gateway to another address.
func sameServer(req *http.Request, via []*http.Request) error {
	const maxRedirects = 5
	if first := via[0].URL; req.URL.Scheme != first.Scheme || req.URL.Host != first.Host || len(via) > maxRedirects {
		return fmt.Errorf("it redirects to %s://%s: set the final address as its URL", req.URL.Scheme, req.URL.Host)
	}
	return nil
}

// boundedTransport limits answers, which the client reads whole.
type boundedTransport struct{ http.RoundTripper }

func (t boundedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswerBytes)
	}
	return resp, err
}

func (r *Registry) schema(ctx context.Context, id schemaID) cachedSchema {
	r.mu.Lock()
	s, ok := r.schemas[id]
	if !ok {
		s = r.outage
	}
	r.mu.Unlock()
	if ok && s.err == nil || time.Since(s.fetched) < failureMaxAge {
		return s
	}
	s.codec, _, s.err = r.load(ctx, func(ctx context.Context) (sr.SubjectSchema, error) { return r.byID(ctx, id) })
	if s.fetched = time.Now(); ctx.Err() != nil {
		return s
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.schemas) >= maxCachedSchemas {
		clear(r.schemas)
	}
	r.schemas[id] = s
	if _, unreachable := errors.AsType[*url.Error](s.err); unreachable {
		r.outage = s
	}
	return s
}

// load fetches and compiles a schema. It returns the schema's id too.
func (r *Registry) load(ctx context.Context, fetch func(context.Context) (sr.SubjectSchema, error)) (codec, int, error) {
	root, err := fetch(ctx)
	if err != nil {
		return nil, 0, err
	}
	if root.Type == sr.TypeJSON {
		return &jsonCodec{func(ctx context.Context) (*schema.Schema, error) { return r.parse(ctx, root) }}, root.ID, nil
	}
	parsed, err := r.parse(ctx, root)
	if root.Type == sr.TypeProtobuf && errors.Is(err, schema.ErrInvalid) {
		// Confluent's registry serves text that protoc refuses, and can compile it for us.
		ctx = sr.WithParams(ctx, sr.Format("serialized"))
		if compiled, failure := fetch(ctx); failure == nil {
			if parsed, failure = r.parse(ctx, compiled); failure == nil {
				err = nil
			}
		}
	}
	switch {
	case err != nil:
		return nil, 0, err
	case root.Type == sr.TypeProtobuf:
		return &protobufCodec{newProtos(parsed.Protobuf()), parsed.Protobuf()}, root.ID, nil
	}
	return &avroCodec{parsed.Avro()}, root.ID, nil
}

func (r *Registry) byID(ctx context.Context, id schemaID) (s sr.SubjectSchema, err error) {
	scoped := ctx
	if id.GUID != "" {
		s, err = r.client.SchemaByGUID(ctx, id.GUID)
	} else {
		// SchemaByID would drop the subject from the answer.
		path := "/schemas/ids/" + id.String()
		scoped = sr.WithParams(ctx, sr.Subject(id.subject))
		if err = r.client.Do(scoped, http.MethodGet, path, nil, &s); isRefusal(err) { // The subject need not be named after the topic.
			scoped = ctx
			err = r.client.Do(ctx, http.MethodGet, path, nil, &s)
		}
		s.ID = int(id.Number)
	}
	if err == nil && s.Subject == "" && len(s.References) > 0 {
		s.Subject = r.subjectOf(scoped, id)
	}
	return s, r.explain(s, err)
}

// subjectOf finds the context in which a schema's references are meant. Registries without contexts need not answer.
func (r *Registry) subjectOf(ctx context.Context, id schemaID) string {
	if id.GUID != "" {
		if ids, _ := r.client.SchemaIDsByGUID(ctx, id.GUID); len(ids) > 0 && strings.Trim(ids[0].Context, ".") != "" {
			return ":" + ids[0].Context + ":"
		}
	} else if versions, _ := r.client.SchemaVersionsByID(sr.WithParams(ctx, sr.ShowDeleted), int(id.Number)); len(versions) > 0 {
		return versions[0].Subject
	}
	return ""
}

func (r *Registry) byVersion(ctx context.Context, subject string, version int) (sr.SubjectSchema, error) {
	s, err := r.client.SchemaByVersion(ctx, subject, version)
	return s, r.explain(s, err)
}

func isRefusal(err error) bool {
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	return ok && (refusal.StatusCode == http.StatusNotFound || refusal.StatusCode == http.StatusForbidden)
}

// explain tells a schema that the registry does not have from a registry that cannot be used.
func (r *Registry) explain(s sr.SubjectSchema, err error) error {
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		switch status := fmt.Sprint(refusal.StatusCode, " ", http.StatusText(refusal.StatusCode)); {
		case refusal.StatusCode == http.StatusNotFound && refusal.ErrorCode != 0:
			return errNotRegistered
		case refusal.StatusCode == http.StatusNotFound:
			err = fmt.Errorf("%s, and not in a registry's form: check the URL", status)
		case refusal.StatusCode == http.StatusUnauthorized, refusal.StatusCode == http.StatusForbidden:
			err = fmt.Errorf("%s: check the password, token or certificate for it", status)
		default:
			err = errors.New(strings.TrimSpace(fmt.Sprintf("%s %.200s", status, refusal.Message)))
		}
	} else if failure, ok := errors.AsType[*url.Error](err); ok {
		err = unreachableError{failure}
	} else if err == nil && s.Schema.Schema == "" {
		err = errors.New("the answer has no schema: check the URL")
	}
	if err != nil {
		return fmt.Errorf("%w at %s: %w", ErrRegistry, r.host, err)
	}
	return nil
}

// unreachableError leaves out the URL, which the client would repeat twice with the user's name.
type unreachableError struct{ cause *url.Error }

func (e unreachableError) Error() string { return e.cause.Err.Error() }
func (e unreachableError) Unwrap() error { return e.cause }

// parse fetches all that a schema depends on.
func (r *Registry) parse(ctx context.Context, root sr.SubjectSchema) (*schema.Schema, error) {
	// A schema goes on using a version that was soft-deleted.
	ctx = sr.WithParams(ctx, sr.ShowDeleted)
	source := schema.Source{Format: schema.Format(root.Type.String()), Text: root.Schema.Schema, Stored: true}
	seen, size := map[string]bool{}, 0
	var visit func(s sr.SubjectSchema) error
	visit = func(s sr.SubjectSchema) error {
		if size += len(s.Schema.Schema); size > schema.MaxTotalBytes || len(seen) > schema.MaxImports {
			return fmt.Errorf("the schema has more than %d references, or more than %d bytes with them", schema.MaxImports, schema.MaxTotalBytes)
		}
		for _, ref := range s.References {
			if seen[ref.Name] {
				continue
			}
			seen[ref.Name] = true
			subject := inContextOf(s.Subject, ref.Subject)
			inner, err := r.byVersion(ctx, subject, ref.Version)
			if err != nil {
				return fmt.Errorf("reference to version %d of %q: %w", ref.Version, subject, err)
			}
			inner.Subject = inContextOf(inner.Subject, subject)
			if err := visit(inner); err != nil {
				return err
			}
			source.Imports = append(source.Imports, schema.Import{Name: ref.Name, Text: inner.Schema.Schema})
		}
		return nil
	}
	if err := visit(root); err != nil {
		return nil, err
	}
	return schema.Parse(source)
}

// inContextOf gives a subject the context of another, as in :.context:subject, unless it names its own.
func inContextOf(other, subject string) string {
	rest, qualified := strings.CutPrefix(other, ":.")
	name, _, closed := strings.Cut(rest, ":")
	if !qualified || !closed || strings.HasPrefix(subject, ":.") {
		return subject
	}
	return ":." + name + ":" + subject
}
