package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

const maxSubjectBytes = 1024

// Request is an HTTP request with its circumstances.
type Request struct {
	// Path is still escaped, because subjects can have slashes.
	Method, Path string
	Query        url.Values
	Body         []byte
	// Allows checks a right on a topic, named as the user names it. audited is set for a check that decides the request, whose denial belongs
	// in the audit log. It is unset for one that only explores, as when a list is filtered.
	Allows func(op acl.Operation, topic string, audited bool) bool
	// Denied, if set, reports whether a DENY forbids describing a topic, as opposed to there being no ALLOW.
	Denied func(topic string) bool
	// Visiting means that the registry is a tenant's and the user is not. Such a user learns nothing of it without a right.
	Visiting bool
	// Brief is for a client that may fail on fields that it does not know.
	Brief bool
	// ProducersRegister lets WRITE do what otherwise needs ALTER.
	ProducersRegister bool
	// Limits is nil without a tenant.
	Limits *tenant.Amounts
	// ReadOnly, if set, says why nothing can be changed.
	ReadOnly string
	// Breaks names the events after which ids may be in use that the topic does not have, such as a failover.
	Breaks []string
	// Spread returns a random number below n. It is nil for the operator's registry, which counts from 1.
	Spread             func(n int64) int64
	NowMs              int64
	ClusterID, Release string

	share *share
}

// Freshness says how recent the state must be for a response to be true, and so whether the gateway must first read the topic to its end.
type Freshness int8

const (
	// Latest needs all records that were acknowledged before the request.
	Latest Freshness = iota
	// Found is for something that was found, such as a version by its number. Only a deletion can have made it untrue, so it is sent from
	// a stale state if the topic cannot be read in time.
	Found
	// Lasting may be sent from any state, as the schema of a known id may, which never changes.
	Lasting
)

// Response is the answer to a Request, once the records are stored.
type Response struct {
	Status    int
	Body      []byte
	Freshness Freshness
	Records   []Record
	// Change says what the records do, for the audit log. It has no schema, metadata or rule, since those can hold secrets.
	Change string
	// Exceeded is the tenant's limit that has refused the request, or 0.
	Exceeded tenant.Limit
}

// Error is a refusal. The first three digits of its code are the HTTP status.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Code is an error_code of the API.
type Code int

// The codes. The gateway's HTTP server uses some that this package does not.
const (
	BadRequest        Code = 400
	Unauthenticated   Code = 401
	Forbidden         Code = 40301
	NotFound          Code = 404
	noSubject         Code = 40401
	noVersion         Code = 40402
	noSchema          Code = 40403
	subjectDeleted    Code = 40404
	subjectNotDeleted Code = 40405
	versionDeleted    Code = 40406
	versionNotDeleted Code = 40407
	noConfig          Code = 40408
	noMode            Code = 40409
	wrongMethod       Code = 405
	incompatible      Code = 409
	TooLarge          Code = 413
	invalidSchema     Code = 42201
	invalidVersion    Code = 42202
	invalidLevel      Code = 42203
	invalidMode       Code = 42204
	NotPermitted      Code = 42205
	referenced        Code = 42206
	invalidSubject    Code = 42208
	invalidRuleSet    Code = 42210
	TooManyRequests   Code = 42901
	StoreFailed       Code = 50001
)

// Errorf returns an *Error with the code.
func (c Code) Errorf(format string, args ...any) error {
	return &Error{int(c), fmt.Sprintf(format, args...)}
}

// Refusal returns the response for an error.
func Refusal(err error) Response {
	e, ok := errors.AsType[*Error](err)
	switch {
	case ok:
	case errors.Is(err, schema.ErrInvalid), errors.Is(err, schema.ErrLimit):
		e = &Error{int(invalidSchema), strings.ToUpper(err.Error()[:1]) + err.Error()[1:]}
	default:
		e = &Error{int(StoreFailed), "The registry's topic is not available: " + err.Error()}
	}
	status := e.Code
	if status >= 1000 {
		status /= 100
	}
	return Response{Status: status, Body: encode(e)}
}

// call is a request while it is answered. subject and argument are the path's {subject} or {own}, and its *.
type call struct {
	*State
	*Request
	subject, argument string
	out               Response
	unrouted          bool
	// hidden has the subjects that the user is known not to read.
	hidden map[string]bool
}

// effect says whether a route can change the registry, and so whether the audit log has its refusals too.
type effect bool

const readOnly, audited effect = false, true

// routes is the API. {subject} and {own} both match a subject's name. If that subject is an alias, {subject} stands for its target, and {own}
// for the alias itself. right is needed on the subject, or on the topic _schemas if the path has none; 0 means that the route itself needs no
// right.
var routes = []struct {
	method, path string
	effect       effect
	right        acl.Operation
	freshness    Freshness
	handle       func(*call) (any, error)
}{
	{"GET", "", readOnly, 0, Lasting, always(object{})},
	{"POST", "", readOnly, 0, Lasting, always(object{})},
	{"GET", "schemas/types", readOnly, 0, Lasting, always([]schema.Format{schema.JSON, schema.Protobuf, schema.Avro})},
	{"GET", "contexts", readOnly, 0, Lasting, always([]string{"."})},
	{"GET", "v1/metadata/id", readOnly, 0, Lasting, (*call).clusterID},
	{"GET", "v1/metadata/version", readOnly, 0, Lasting, (*call).release},
	{"GET", "schemas", readOnly, 0, Latest, (*call).listSchemas},
	{"GET", "schemas/ids/*", readOnly, 0, Lasting, (*call).getSchema},
	{"GET", "schemas/guids/*", readOnly, 0, Lasting, (*call).getSchema},
	{"GET", "schemas/ids/*/schema", readOnly, 0, Lasting, textOf((*call).getSchema)},
	{"GET", "schemas/ids/*/subjects", readOnly, 0, Latest, (*call).subjectsOfID},
	{"GET", "schemas/ids/*/versions", readOnly, 0, Latest, (*call).versionsOfID},
	{"GET", "subjects", readOnly, 0, Latest, (*call).listSubjects},
	{"POST", "subjects/{subject}", readOnly, acl.Describe, Found, (*call).lookUp},
	{"DELETE", "subjects/{subject}", audited, acl.Delete, Latest, (*call).deleteSubject},
	{"GET", "subjects/{subject}/metadata", readOnly, acl.Describe, Latest, (*call).getByMetadata},
	{"GET", "subjects/{subject}/versions", readOnly, acl.Describe, Latest, (*call).listVersions},
	{"POST", "subjects/{subject}/versions", audited, acl.Describe, Found, (*call).register},
	{"GET", "subjects/{subject}/versions/*", readOnly, acl.Describe, Found, (*call).getVersion},
	{"DELETE", "subjects/{subject}/versions/*", audited, acl.Delete, Latest, (*call).deleteVersion},
	{"GET", "subjects/{subject}/versions/*/schema", readOnly, acl.Describe, Found, textOf((*call).getVersion)},
	{"GET", "subjects/{subject}/versions/*/referencedby", readOnly, acl.Describe, Latest, (*call).referencedBy},
	{"POST", "compatibility/subjects/{subject}/versions", readOnly, acl.Describe, Latest, (*call).testCompatibility},
	{"POST", "compatibility/subjects/{subject}/versions/*", readOnly, acl.Describe, Latest, (*call).testCompatibility},
	{"GET", "config", readOnly, 0, Latest, (*call).getConfig},
	{"GET", "config/{own}", readOnly, acl.Describe, Latest, (*call).getConfig},
	{"PUT", "config", audited, acl.AlterConfigs, Latest, (*call).putConfig},
	{"PUT", "config/{own}", audited, acl.AlterConfigs, Latest, (*call).putConfig},
	{"DELETE", "config", audited, acl.AlterConfigs, Latest, (*call).deleteConfig},
	{"DELETE", "config/{own}", audited, acl.AlterConfigs, Latest, (*call).deleteConfig},
	{"GET", "mode", readOnly, 0, Latest, (*call).getMode},
	{"GET", "mode/{own}", readOnly, acl.Describe, Latest, (*call).getMode},
	{"PUT", "mode", audited, acl.AlterConfigs, Latest, (*call).putMode},
	{"PUT", "mode/{own}", audited, acl.AlterConfigs, Latest, (*call).putMode},
	{"DELETE", "mode", audited, acl.AlterConfigs, Latest, (*call).deleteMode},
	{"DELETE", "mode/{own}", audited, acl.AlterConfigs, Latest, (*call).deleteMode},
}

// leftOut are the parts of Confluent's API that are refused by name. Serializers ask for associations, and go on after a 404.
var leftOut = map[string]string{"associations": "associations", "contexts": "contexts", "exporters": "exporters", "dek-registry": "key registry"}

func always(body any) func(*call) (any, error) { return func(*call) (any, error) { return body, nil } }

// MayBeLasting reports whether a request is cheap and can have a Lasting response, so that it is worth a try with any state.
func (r *Request) MayBeLasting() bool {
	for _, rt := range routes {
		if _, _, ok := match(rt.path, r.Path); ok && rt.method == r.Method {
			return rt.freshness == Lasting
		}
	}
	return true
}

// AsksForChange reports whether a request's route can change the registry.
func (r *Request) AsksForChange() bool {
	for _, rt := range routes {
		if _, _, ok := match(rt.path, r.Path); ok && rt.method == r.Method {
			return rt.effect == audited
		}
	}
	return false
}

// match returns the path's segments for the subject and for *, still escaped.
func match(pattern, path string) (subject, argument string, ok bool) {
	for path = strings.Trim(path, "/"); pattern != "" && path != ""; {
		var want, got string
		want, pattern, _ = strings.Cut(pattern, "/")
		got, path, _ = strings.Cut(path, "/")
		switch {
		case want == "*":
			argument = got
		case want[0] == '{' && got != "":
			subject = got
		case want != got:
			return "", "", false
		}
	}
	return subject, argument, pattern == path
}

// Handle answers a request.
func (s *State) Handle(r *Request) Response {
	c := &call{State: s, Request: r}
	body, err := c.route()
	if err == nil && len(c.out.Records) > 0 && r.ReadOnly != "" {
		err = NotPermitted.Errorf("The registry is read-only: %s.", r.ReadOnly)
	}
	if err != nil {
		refusal := Refusal(err)
		refusal.Exceeded = c.out.Exceeded
		if c.unrouted {
			refusal.Freshness = Lasting
		}
		return refusal
	}
	if r.Brief {
		body = brief(body)
	}
	if text, ok := body.(plainText); ok {
		c.out.Body = []byte(text)
	} else {
		c.out.Body = encode(body)
	}
	c.out.Status = 200
	return c.out
}

func (c *call) route() (any, error) {
	first, _, _ := strings.Cut(strings.TrimLeft(c.Path, "/"), "/")
	missing := NotFound.Errorf("HTTP 404 Not Found")
	if part, ok := leftOut[first]; ok {
		missing = NotFound.Errorf("This registry has no %s.", part)
	}
	for _, rt := range routes {
		subject, argument, ok := match(rt.path, c.Path)
		if !ok {
			continue
		}
		if rt.method != c.Method {
			missing = wrongMethod.Errorf("HTTP 405 Method Not Allowed")
			continue
		}
		var err error
		c.subject, err = parseSubject(subject)
		if err == nil && c.share != nil {
			err = c.routeInShare(rt.path, rt.effect)
		}
		if err != nil {
			return nil, err
		}
		if strings.Contains(rt.path, "{subject}") {
			c.subject = c.unalias(c.subject)
		}
		right := rt.right
		// A visitor needs a right even for the routes that are open to the tenant's own users, unless the handler checks each subject.
		checksEachSubject := strings.HasPrefix(rt.path, "schemas") || rt.path == "subjects"
		if c.Visiting && right == 0 && !checksEachSubject {
			right = acl.Describe
		}
		if err := c.need(right, c.subject); err != nil {
			return nil, err
		}
		c.argument = argument
		c.out.Freshness = rt.freshness
		return rt.handle(c)
	}
	c.unrouted = true
	return nil, missing
}

func parseSubject(escaped string) (string, error) {
	name, err := url.PathUnescape(escaped)
	name = strings.TrimPrefix(name, ":.:") // That is Confluent's name for the default context.
	switch {
	case strings.HasPrefix(name, ":."):
		return "", invalidSubject.Errorf("The subject %.100q is in a context, and this registry has none. Use a tenant instead.", name)
	case err != nil, name == "" && escaped != "", name == "__GLOBAL", name == "__EMPTY", len(name) > maxSubjectBytes,
		!utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return "", invalidSubject.Errorf("The subject %.100q is not valid. Expected 1 to %d bytes of UTF-8 without control characters.", name, maxSubjectBytes)
	}
	return name, nil
}

func (c *call) flag(name string) bool { return strings.EqualFold(c.Query.Get(name), "true") }

func (c *call) decode(into any) error {
	if len(c.Body) == 0 {
		return Code(422).Errorf("The request has no body. Expected an object of JSON.")
	}
	if err := json.Unmarshal(c.Body, into); err != nil {
		return BadRequest.Errorf("The body is not the JSON that this request takes: %v.", err)
	}
	return nil
}

// page applies offset and limit. It never returns nil, which would be null.
func page[T any](c *call, items []T) []T {
	offset, _ := strconv.Atoi(c.Query.Get("offset"))
	items = items[min(max(offset, 0), len(items)):]
	if limit, _ := strconv.Atoi(c.Query.Get("limit")); limit > 0 {
		items = items[:min(limit, len(items))]
	}
	return append([]T{}, items...)
}

func (c *call) put(k key, value any) {
	c.out.Records = append(c.out.Records, Record{k.encode(), encode(value)})
}

// erase adds the tombstones for a key. Compaction compares bytes, so each spelling of the key that another registry has written needs its
// own.
func (c *call) erase(k key) {
	held, ok := c.records[k]
	if ok {
		c.out.Records = append(c.out.Records, Record{Key: k.encode()})
	}
	for _, spelled := range held.spellings {
		c.out.Records = append(c.out.Records, Record{Key: []byte(spelled)})
	}
}

// checkLimits refuses the request if its records would take the tenant past a limit. more is the number of versions that they add.
func (c *call) checkLimits(more int64) error {
	if c.Limits == nil {
		return nil
	}
	var bytes int64
	for _, r := range c.out.Records {
		bytes += int64(len(r.Key) + len(r.Value) + recordOverheadBytes)
	}
	used := tenant.Amounts{tenant.Schemas: c.versions, tenant.SchemaBytes: c.bytes}
	wanted := tenant.Amounts{tenant.Schemas: more, tenant.SchemaBytes: bytes}
	for l, n := range wanted.Positive() {
		if limit := c.Limits[l]; limit > 0 && used[l]+n > limit {
			c.out.Exceeded = l
			return NotPermitted.Errorf("The tenant would exceed its %s of %d: it uses %d. Delete versions permanently, or have the limit raised.",
				l.Key(), limit, used[l])
		}
	}
	return nil
}

func (c *call) scope() string {
	if c.subject == "" {
		return "the registry"
	}
	return "subject '" + c.subject + "'"
}

func (c *call) clusterID() (any, error) {
	clusters := map[string]string{"kafka-cluster": c.ClusterID, "schema-registry-cluster": "schema-registry"}
	return map[string]any{"id": "", "scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

func (c *call) release() (any, error) {
	return map[string]string{"version": cmp.Or(c.Release, "unknown"), "commitId": ""}, nil
}
