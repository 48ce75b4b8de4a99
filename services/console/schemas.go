package console

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// builtInRegistry returns a client of the cluster's own schema registry, or nil if that is off. The client acts as the user, and so
// shares no cache with others.
func (r *request) builtInRegistry() *browse.Registry {
	if r.console.deps.Registry == nil {
		return nil
	}
	transport := r.console.deps.Registry(r.site.kafka, r.origin, r.principal, r.groups)
	if transport == nil {
		return nil
	}
	config := browse.RegistryConfig{URL: "http://this-gateway", Transport: transport, BuiltIn: r.tenant == "", Impatient: true}
	registry, _ := browse.NewRegistry(config) // It is valid.
	return registry
}

// registry returns the registry that has a topic's schemas, or nil. That is the external one which the gateway's settings name for the
// topic's tenant, or else the built-in one. A topic that another tenant shares with the user's always takes the built-in one.
func (r *request) registry(topic string) *browse.Registry {
	var shared report.Result[string]
	if r.tenant != "" {
		var err error
		shared, err = report.SharedTopics.Get(r.Context(), r.kafka, report.Query{})
		if err != nil {
			return nil // The tenant's own schemas would decode a shared topic wrongly.
		}
	}
	owner := r.tenant
	if prefix := tenant.PrefixOf(topic); owner == "" && prefix != "" {
		t := r.console.deps.TenantOf(prefix)
		if t == nil {
			return nil
		}
		owner = t.Name
	}
	if configured := r.console.registries.of(owner, r.now); configured != nil && !slices.Contains(shared.Rows, topic) {
		return configured
	}
	registry := r.builtInRegistry()
	if registry != nil {
		registry.AddShares(shared.Rows)
	}
	return registry
}

// subjects lists only the built-in registry. A configured one is read with the gateway's credentials, which know nothing of the user.
func subjects(r *request) (*page, error) {
	p := &page{Template: "subjects", Title: "Schemas", Data: fields{}}
	registry := r.builtInRegistry()
	if registry == nil {
		return p, nil
	}
	all, err := registry.Subjects(r.Context())
	rows := matching(r, all, func(v browse.Version) string { return v.Subject + " " + string(v.Format) })
	p.Data["Count"] = len(all)
	p.Data["Table"] = paginate(r, rows, orders[browse.Version]{
		"version": by(func(v browse.Version) int { return v.Version }), "id": by(func(v browse.Version) int { return v.ID }),
	})
	return p, err
}

func subjectPath(name string) string {
	return "/schemas/subject?" + url.Values{"name": {name}}.Encode()
}

// subject shows a version with its differences from another, by default the one before it.
func subject(r *request) (*page, error) {
	ctx := r.Context()
	name := r.FormValue("name")
	registry := r.builtInRegistry()
	number, numberErr := integer("The version", r.FormValue("version"), 1, math.MaxInt32)
	from, fromErr := integer("The version to compare with", r.FormValue("from"), 1, math.MaxInt32)
	if registry == nil || name == "" {
		return notFound(r)
	} else if err := errors.Join(numberErr, fromErr); err != nil {
		return nil, err
	}
	shown, err := registry.Version(ctx, name, cmp.Or(int(number), browse.Latest))
	if err != nil {
		return nil, err
	}
	numbers, numbersErr := registry.Versions(ctx, name)
	own, ownErr := registry.Level(ctx, name)
	global, globalErr := registry.Level(ctx, "")
	if i := slices.Index(numbers, shown.Version); from == 0 && i > 0 {
		from = int64(numbers[i-1])
	}
	p := &page{Template: "subject", Title: name, Data: fields{"Schema": shown, "Versions": numbers, "Level": cmp.Or(own, global), "From": int(from)}}
	if from != 0 && int(from) != shown.Version {
		var other browse.Version
		other, err = registry.Version(ctx, name, int(from))
		if err == nil {
			p.Data["Comparison"], err = registry.Compare(ctx, other, shown, nil)
		}
	}
	return p, errors.Join(numbersErr, ownErr, globalErr, err)
}

// encode replaces the JSON of a key or value by the bytes for the latest schema of the topic's subject.
func (r *request) encode(record *kgo.Record, part browse.Part, form *page) error {
	registry := r.registry(record.Topic)
	if registry == nil {
		return badInput("Cannot send the %s with a schema: this gateway has no schema registry.", part)
	}
	if !r.topicRights(record.Topic).Write { // The errors would describe the schema.
		return refuse(http.StatusForbidden, "You may not write to this topic.")
	}
	subject := tenant.PrefixOf(record.Topic).Cut(record.Topic) + "-" + string(part)
	message := r.FormValue(messageField(part))
	if names, _ := form.Data[messageField(part)].([]string); len(names) > 0 && message == "" && *part.Of(record) != nil {
		return badInput("Nothing was sent. Choose the %s's message: the schema %s has several, and the topic's records do not show which.", part, subject)
	}
	encoder, err := registry.Encoder(r.Context(), record.Topic, part, subject, message)
	if err != nil {
		return err
	}
	return encoder.Encode(record)
}
