package browse

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

const (
	registryTimeout = 5 * time.Second
	// patientTimeout is for the requests that a registry holds back while its topic has no leader. It is divided among the registry's
	// addresses, which are tried one after the other.
	patientTimeout = 30 * time.Second
	// failureMaxAge is how long a failed lookup is remembered.
	failureMaxAge = 30 * time.Second
	// maxAnswerBytes bounds an answer of the registry.
	maxAnswerBytes   = 16 << 20
	maxCachedSchemas = 1000
	// missingRight is the error_code whose message names the right to grant.
	missingRight = 40301
)

// ErrRegistry marks that the registry did not answer or refused to. It says nothing about the record, unlike an unknown id.
var ErrRegistry = errors.New("cannot use the schema registry")

var errNotRegistered = errors.New("not in the registry")

// RegistryConfig says how to reach a schema registry with Confluent's API.
type RegistryConfig struct {
	// URL may hold a user and password, and may end in /contexts/NAME. Of several, separated by commas, the first that answers is used.
	URL string
	// UserInfo is user:password.
	UserInfo    string
	BearerToken string
	TLS         *tls.Config
	// Authorize, if set, adds the credentials to each request.
	Authorize func(*http.Request) error
	// Transport, if set, takes the place of the network.
	Transport http.RoundTripper
	// BuiltIn means that it is the cluster's own registry, which also leads to those of the tenants.
	BuiltIn bool
	// Impatient makes no request wait until the registry's topic is back, as suits a page that can be reloaded.
	Impatient bool
}

// Registry decodes and encodes Avro, Protobuf and JSON Schema records. It is safe for concurrent use. A nil Registry knows no schemas, so a
// record is then decoded only by what its bytes look like.
type Registry struct {
	// client waits for registryTimeout, and patient for patientTimeout.
	client, patient *sr.Client
	host            string
	settings        RegistryConfig
	owner           tenant.Prefix
	// shares has the registries of shared topics, by the reader's names.
	shares map[string]*Registry

	mu      sync.Mutex
	schemas map[schemaID]cachedSchema
	tenants map[tenant.Prefix]*Registry
	// outage is the last failure to reach the registry. For failureMaxAge it is the answer for every id that is not cached, so that a scan
	// does not wait for one timeout for each id.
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
	var urls, hosts []string
	for _, address := range nextURL.Split(c.URL, -1) {
		if len(urls) > 0 {
			address = "http" + address // nextURL has taken that as part of the separator.
		}
		base, err := url.Parse(address)
		if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
			return nil, errors.New("the schema registry's URL must look like http://host:8081 or https://user:password@host")
		}
		if user, password, ok := strings.Cut(c.UserInfo, ":"); ok {
			base.User = url.UserPassword(user, password)
		}
		urls = append(urls, base.String())
		hosts = append(hosts, base.Host)
	}
	if c.Transport == nil {
		c.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.TLS, IdleConnTimeout: failureMaxAge}
	}
	newClient := func(timeout time.Duration) (*sr.Client, error) {
		return sr.NewClient(sr.URLs(urls...), sr.BearerToken(c.BearerToken), sr.UserAgent("chancery"), sr.PreReq(c.Authorize),
			sr.HTTPClient(&http.Client{Timeout: timeout, Transport: boundedTransport{c.Transport}, CheckRedirect: sameServer}))
	}
	client, err := newClient(registryTimeout)
	patient, _ := newClient(max(registryTimeout, patientTimeout/time.Duration(len(urls)))) // It can fail only like the first.
	if c.Impatient {
		patient = client
	}
	return &Registry{
		client: client, patient: patient, host: strings.Join(hosts, ", "), settings: c,
		schemas: map[schemaID]cachedSchema{}, tenants: map[tenant.Prefix]*Registry{},
	}, err
}

// Of returns the registry of the tenant who owns a topic or subject, and the name as that registry knows it. Each tenant counts its own
// ids, so any other would decode a record with an unrelated schema. A registry that the user has named is taken at the user's word.
func (r *Registry) Of(name string) (*Registry, string) {
	prefix := tenant.PrefixOf(name)
	if prefix == "" || !r.settings.BuiltIn {
		return r, name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tenants[prefix] == nil {
		c := r.settings
		c.URL += schema.TenantsPath + string(prefix)
		c.BuiltIn = false
		r.tenants[prefix], _ = NewRegistry(c) // Only the path differs from a URL that was valid.
		r.tenants[prefix].owner = prefix
	}
	return r.tenants[prefix], prefix.Cut(name)
}

// AddShares makes the built-in registry decode shared topics with their owners' schemas. It must be called before any other method.
func (r *Registry) AddShares(topics []string) {
	r.shares = map[string]*Registry{}
	for _, topic := range topics {
		c := r.settings
		c.URL += schema.SharedPath + url.PathEscape(topic)
		r.shares[topic], _ = NewRegistry(c) // Only the path differs from a URL that was valid.
	}
}

// IsShared reports whether AddShares has named a topic.
func (r *Registry) IsShared(topic string) bool { return r != nil && r.shares[topic] != nil }

// Owner returns the tenant of a registry that Of has chosen, and is empty for any other.
func (r *Registry) Owner() tenant.Prefix { return r.owner }

// nextURL separates the URLs of a list. It matches only a comma before "http", because a password may have commas too.
var nextURL = regexp.MustCompile(`\s*,\s*http`)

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

// schema returns the codec for an id, from the cache if possible. A schema is cached until the cache is full and is emptied, and a failure
// for failureMaxAge.
func (r *Registry) schema(ctx context.Context, id schemaID) cachedSchema {
	r.mu.Lock()
	s, ok := r.schemas[id]
	if !ok {
		s = r.outage
	}
	r.mu.Unlock()
	if (ok && s.err == nil) || time.Since(s.fetched) < failureMaxAge {
		return s
	}
	s.codec, _, s.err = r.load(ctx, func(ctx context.Context) (Version, error) { return r.byID(ctx, id) })
	s.fetched = time.Now()
	if ctx.Err() != nil { // The caller has given up, which says nothing about the registry and must not be cached.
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
func (r *Registry) load(ctx context.Context, fetch func(context.Context) (Version, error)) (codec, int, error) {
	root, err := fetch(ctx)
	if err != nil {
		return nil, 0, err
	}
	if root.Format == schema.JSON {
		return &jsonCodec{func(ctx context.Context) (*schema.Schema, error) { return r.Parse(ctx, root, nil) }}, root.ID, nil
	}
	parsed, err := r.Parse(ctx, root, nil)
	if root.Format == schema.Protobuf && errors.Is(err, schema.ErrInvalid) {
		// Confluent's registry serves text that protoc refuses, and can compile it for us.
		ctx = sr.WithParams(ctx, sr.Format("serialized"))
		if compiled, failure := fetch(ctx); failure == nil {
			parsed, failure = r.Parse(ctx, compiled, nil)
			if failure == nil {
				err = nil
			}
		}
	}
	switch {
	case err != nil:
		return nil, 0, err
	case root.Format == schema.Protobuf:
		return &protobufCodec{newProtos(parsed.Protobuf()), parsed.Protobuf()}, root.ID, nil
	}
	return &avroCodec{parsed.Avro()}, root.ID, nil
}

// byID fetches the schema that a record names. It asks for a number within the record's subject first, and then without a subject.
func (r *Registry) byID(ctx context.Context, id schemaID) (s Version, err error) {
	scoped := ctx
	if id.GUID != "" {
		err = r.client.Do(ctx, http.MethodGet, "/schemas/guids/"+id.GUID, nil, &s)
		s.GUID = id.GUID
	} else {
		// SchemaByID would drop the subject from the answer.
		path := "/schemas/ids/" + id.String()
		scoped = sr.WithParams(ctx, sr.Subject(id.subject))
		err = r.client.Do(scoped, http.MethodGet, path, nil, &s)
		if isRefusal(err) { // The subject need not be named after the topic.
			scoped = ctx
			err = r.client.Do(ctx, http.MethodGet, path, nil, &s)
		}
		s.ID = int(id.Number)
	}
	if err == nil && s.Subject == "" && len(s.References) > 0 {
		s.Subject = r.subjectOf(scoped, id)
	}
	return s, r.fetched(s, err)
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

func (r *Registry) byVersion(ctx context.Context, subject string, version int, deleted bool) (v Version, err error) {
	if deleted {
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	err = r.client.Do(ctx, http.MethodGet, versionPath(subject, version), nil, &v)
	return v, r.fetched(v, err)
}

// fetched returns the error of a request for a schema, which includes an answer without one.
func (r *Registry) fetched(v Version, err error) error {
	if err == nil && v.Text == "" {
		err = errors.New("the answer has no schema: check the URL")
	}
	return r.explain(err)
}

func isRefusal(err error) bool {
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	return ok && (refusal.StatusCode == http.StatusNotFound || refusal.StatusCode == http.StatusForbidden)
}

// explain turns the client's error into errNotRegistered if the registry lacks the schema, and otherwise into an ErrRegistry with advice.
func (r *Registry) explain(err error) error {
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		switch status := fmt.Sprint(refusal.StatusCode, " ", http.StatusText(refusal.StatusCode)); {
		case refusal.StatusCode == http.StatusNotFound && refusal.ErrorCode != 0:
			return errNotRegistered
		case refusal.StatusCode == http.StatusNotFound:
			err = fmt.Errorf("%s, and not in a registry's form: check the URL", status)
		case refusal.StatusCode == http.StatusForbidden && refusal.ErrorCode == missingRight:
			err = fmt.Errorf("%s: %.500s", status, refusal.Message)
		case refusal.StatusCode == http.StatusUnauthorized, refusal.StatusCode == http.StatusForbidden:
			err = fmt.Errorf("%s: check the password, token or certificate for it", status)
		default:
			err = errors.New(strings.TrimSpace(fmt.Sprintf("%s %.200s", status, refusal.Message)))
		}
	} else if failure, ok := errors.AsType[*url.Error](err); ok {
		err = unreachableError{failure}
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
