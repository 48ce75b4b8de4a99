package browse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/schema"
)

// This file has the calls of a schema registry's REST API. A subject is a name under which the versions of a schema are registered,
// such as orders-value. A draft is a Version that is not registered yet.

// Latest stands for the newest version of a subject.
const Latest = -1

// Levels are the compatibility levels.
func Levels() []string {
	return []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}
}

// Version is a schema as a registry has it. Its JSON is the API's, and keeps metadata and rules as they are.
type Version struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         int                  `json:"id,omitempty"`
	GUID       string               `json:"guid,omitempty"`
	Format     schema.Format        `json:"schemaType,omitempty"`
	References []sr.SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Text       string               `json:"schema"`
}

func (v Version) String() string { return fmt.Sprintf("%s@%d", v.Subject, v.Version) }

// Pretty returns the text with one field on a line, and a final line break.
func (v Version) Pretty() string {
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(v.Text), "", "  ") != nil {
		return strings.TrimSpace(v.Text) + "\n"
	}
	return strings.TrimSpace(indented.String()) + "\n"
}

// FormatOf takes a format's name or, if that is empty, goes by the extension of a file.
func FormatOf(name, file string) (schema.Format, error) {
	word := strings.ToLower(cmp.Or(name, file[strings.LastIndexByte(file, '.')+1:]))
	if format, ok := map[string]schema.Format{
		"avro": schema.Avro, "avsc": schema.Avro, "protobuf": schema.Protobuf, "proto": schema.Protobuf, "json": schema.JSON,
	}[word]; ok {
		return format, nil
	}
	return "", errors.New("expected the format avro, protobuf or json, or a file that ends in .avsc, .proto or .json")
}

// SplitVersion reads SUBJECT or SUBJECT@VERSION.
func SplitVersion(name string) (subject string, version int) {
	if i := strings.LastIndexByte(name, '@'); i > 0 {
		if n, err := strconv.ParseUint(name[i+1:], 10, 31); err == nil && n > 0 {
			return name[:i], int(n)
		}
	}
	return strings.TrimSuffix(name, "@latest"), Latest
}

// RefusalError is the registry's own reason for not doing something.
type RefusalError struct {
	Status  int
	Message string
}

func (e *RefusalError) Error() string { return e.Message }

func isMissing(err error) bool {
	refusal, ok := errors.AsType[*RefusalError](err)
	return ok && refusal.Status == http.StatusNotFound
}

func (r *Registry) call(ctx context.Context, method, path string, query url.Values, body, into any) error {
	err := r.patient.Do(sr.WithParams(ctx, sr.RawParams(query)), method, path, body, into)
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.ErrorCode != 0 && refusal.StatusCode != http.StatusUnauthorized {
		return &RefusalError{refusal.StatusCode, fmt.Sprintf("%.20000s", refusal.Message)}
	}
	return r.explain(err)
}

// below returns the path of a subject within a folder of the API, or of the folder itself for no subject. It escapes a subject of only
// dots, because the client would take ".." for a step up.
func below(folder, subject string) string {
	if strings.Trim(subject, ".") == "" {
		return strings.TrimSuffix(folder+"/"+strings.ReplaceAll(subject, ".", "%2E"), "/")
	}
	return folder + "/" + url.PathEscape(subject)
}

func versionPath(subject string, version int) string {
	return below("/subjects", subject) + "/versions/" + strings.Replace(strconv.Itoa(version), "-1", "latest", 1)
}

func on(parameter string) url.Values { return url.Values{parameter: {"true"}} }

// Subjects returns the latest version of each subject that the user may read.
func (r *Registry) Subjects(ctx context.Context) ([]Version, error) {
	return r.list(ctx, on("latestOnly"))
}

// list reads pages until one has nothing new, which also ends it with a registry that has no pages.
func (r *Registry) list(ctx context.Context, query url.Values) (all []Version, err error) {
	query.Set("limit", "200")
	for seen, before := map[string]bool{}, -1; len(all) > before; {
		var page []Version
		before = len(all)
		query.Set("offset", strconv.Itoa(before))
		if err := r.call(ctx, http.MethodGet, "/schemas", query, nil, &page); err != nil {
			return nil, err
		}
		for _, v := range page {
			v.Format = cmp.Or(v.Format, schema.Avro)
			if !seen[v.String()] {
				seen[v.String()] = true
				all = append(all, v)
			}
		}
	}
	slices.SortFunc(all, func(a, b Version) int { return cmp.Or(cmp.Compare(a.Subject, b.Subject), a.Version-b.Version) })
	return all, nil
}

// Versions returns the numbers of a subject's versions, in order; none for a subject that does not exist.
func (r *Registry) Versions(ctx context.Context, subject string) (numbers []int, err error) {
	err = r.call(ctx, http.MethodGet, below("/subjects", subject)+"/versions", nil, nil, &numbers)
	if isMissing(err) {
		return nil, nil
	}
	slices.Sort(numbers)
	return numbers, err
}

// Version returns one version of a subject.
func (r *Registry) Version(ctx context.Context, subject string, version int) (v Version, err error) {
	err = r.call(ctx, http.MethodGet, versionPath(subject, version), nil, nil, &v)
	v.Format = cmp.Or(v.Format, schema.Avro)
	return v, err
}

// Lookup returns the version of a draft's subject that is the same schema; its number is 0 if there is none.
func (r *Registry) Lookup(ctx context.Context, draft Version) (v Version, err error) {
	err = r.call(ctx, http.MethodPost, below("/subjects", draft.Subject), nil, draft.body(), &v)
	if isMissing(err) {
		return Version{}, nil
	}
	v.Format = cmp.Or(v.Format, schema.Avro)
	return v, err
}

func (v Version) body() Version {
	v.Subject = ""
	return v
}

// Register adds a draft to its subject, unless that has it.
func (r *Registry) Register(ctx context.Context, draft Version) error {
	return r.call(ctx, http.MethodPost, below("/subjects", draft.Subject)+"/versions", nil, draft.body(), nil)
}

// Check returns the registry's reasons against a draft, under its subject's level.
func (r *Registry) Check(ctx context.Context, draft Version) ([]string, error) {
	var result sr.CheckCompatibilityResult
	err := r.call(ctx, http.MethodPost, below("/compatibility/subjects", draft.Subject)+"/versions", on("verbose"), draft.body(), &result)
	switch {
	case isMissing(err), err == nil && result.Is:
		return nil, nil
	case err == nil && len(result.Messages) == 0:
		return []string{"the registry gives no reason"}, nil
	}
	return result.Messages, err
}

// Delete deletes a subject softly: its ids still resolve.
func (r *Registry) Delete(ctx context.Context, subject string) error {
	return r.call(ctx, http.MethodDelete, below("/subjects", subject), nil, nil, nil)
}

const levelField = "compatibilityLevel"

// config returns what is set for a subject, or for the registry.
func (r *Registry) config(ctx context.Context, subject string) (config map[string]any, err error) {
	err = r.call(ctx, http.MethodGet, below("/config", subject), nil, nil, &config)
	if isMissing(err) {
		return nil, nil
	}
	return config, err
}

func (r *Registry) configure(ctx context.Context, subject, field string, value any) error {
	if field == levelField {
		field = "compatibility"
	}
	return r.call(ctx, http.MethodPut, below("/config", subject), nil, map[string]any{field: value}, nil)
}

// Level returns a subject's own compatibility level, which may be empty, or for no subject that of the registry.
func (r *Registry) Level(ctx context.Context, subject string) (string, error) {
	config, err := r.config(ctx, subject)
	level, _ := config[levelField].(string)
	return level, err
}

// SetLevel sets a subject's compatibility level. Without a level, the subject gets that of the registry again.
func (r *Registry) SetLevel(ctx context.Context, subject, level string) error {
	if level != "" {
		return r.configure(ctx, subject, levelField, level)
	}
	// What every registry can remove is the whole config, so its other fields are put back.
	others, err := r.config(ctx, subject)
	if err == nil {
		err = r.call(ctx, http.MethodDelete, below("/config", subject), nil, nil, nil)
	}
	delete(others, levelField)
	if err != nil || len(others) == 0 {
		return err
	}
	if err := r.call(ctx, http.MethodPut, below("/config", subject), nil, others, nil); err != nil {
		lost, _ := json.Marshal(others) // It was JSON.
		return fmt.Errorf("the subject has lost its config %s: %w", lost, err)
	}
	return nil
}

// Parse fetches all that a schema depends on. Drafts, by subject, stand in for the latest versions.
func (r *Registry) Parse(ctx context.Context, root Version, drafts map[string]Version) (*schema.Schema, error) {
	source := schema.Source{Format: root.Format, Text: root.Text, Stored: root.ID != 0 || root.GUID != ""}
	seen := map[string]bool{}
	size := 0
	var visit func(v Version) error
	visit = func(v Version) (err error) {
		size += len(v.Text)
		if size > schema.MaxTotalBytes || len(seen) > schema.MaxImports {
			return fmt.Errorf("the schema has more than %d references, or more than %d bytes with them", schema.MaxImports, schema.MaxTotalBytes)
		}
		for _, ref := range v.References {
			if seen[ref.Name] {
				continue
			}
			seen[ref.Name] = true
			subject := inContextOf(v.Subject, ref.Subject)
			inner, drafted := drafts[subject]
			if !drafted || ref.Version != Latest {
				// A schema goes on using a version that was soft-deleted.
				inner, err = r.byVersion(ctx, subject, ref.Version, ref.Version != Latest)
				if err != nil {
					return fmt.Errorf("reference to %q: %w", strings.TrimSuffix(fmt.Sprint(subject, "@", ref.Version), "@-1"), err)
				}
			}
			inner.Subject = inContextOf(inner.Subject, subject)
			if err := visit(inner); err != nil {
				return err
			}
			source.Imports = append(source.Imports, schema.Import{Name: ref.Name, Text: inner.Text})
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
