package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// File is one file, in UTF-8.
type File struct {
	Name string
	Data []byte
	// Skipped says why something that may hold files was not read, and what to do about it.
	Skipped string
}

// managesKey is the section that lists what the files may delete.
const managesKey = "manages"

type parser struct {
	reader
	Manifest
	// lastWithoutSettings is the latest resource that has only a name.
	lastWithoutSettings *resource
	// strimziCluster is the first one that a label names.
	strimziCluster value
	secrets        []*kubernetesSecret
	passwords      []passwordSource
	shares         map[share]*resource
}

// Parse reads files that belong together. The error lists their mistakes, each with its file and line.
func Parse(files []File) (*Manifest, error) {
	size := 0
	for _, f := range files {
		size += len(f.Data)
		if size > MaxBytes {
			return nil, fmt.Errorf("with %s, the files are larger than %d MiB; split them, and apply each part by itself", f.Name, MaxBytes>>20)
		}
	}
	p := &parser{Manifest: Manifest{declared: resources{}, manages: map[Kind][]string{}, claims: map[id]bool{}}}
	for _, f := range files {
		p.file = f.Name
		mistakes := len(p.errs)
		documents := p.documents(f.Data)
		for _, document := range documents {
			p.document(document)
		}
		p.checkEnd(f, documents)
		if len(p.errs) > mistakes && bytes.Contains(f.Data, []byte("{{")) {
			p.errs = slices.Insert(p.errs, mistakes, fmt.Errorf("%s looks like a template; render it first, as with 'helm template'", f.Name))
		}
	}
	p.findPasswords()
	isEmpty := len(p.declared) == 0 && len(p.manages) == 0 && len(p.claims) == 0
	if len(p.errs) == 0 && isEmpty && len(p.LeftOut) > 0 {
		return nil, errors.New("there is nothing to apply:\n" + strings.Join(p.LeftOut, "\n"))
	}
	if len(p.errs) > 0 {
		return nil, errors.Join(p.errs...)
	}
	p.written = p.declared
	return &p.Manifest, nil
}

func sections(kinds []Kind) []string { return lists.Map(kinds, Kind.Section) }

func (p *parser) document(n *yaml.Node) {
	if isKubernetes(n) {
		p.kubernetes(n)
		return
	}
	for e := range p.entries(n, "the file") {
		i := slices.Index(sections(Kinds()), e.name)
		p.checkValue(e.name, e.key, e.value)
		switch {
		case strings.HasPrefix(e.name, "x-"): // Such a section is ignored, so that it can hold YAML anchors.
		case e.name == managesKey:
			p.managed(e.value)
		case i < 0:
			p.unknown(e, "the file", append(sections(Kinds()), managesKey))
		default:
			p.section(Kinds()[i], e)
		}
	}
}

func (p *parser) managed(n *yaml.Node) {
	kinds := slices.DeleteFunc(Kinds(), func(k Kind) bool { return k == Cluster || k == Node })
	fields := p.object(n, managesKey, sections(kinds)...).values
	for _, k := range kinds {
		if patterns := fields[k.Section()]; patterns != nil {
			p.manages[k] = append(p.manages[k], p.texts(patterns, managesKey)...)
		}
	}
}

func (p *parser) section(kind Kind, section entry) {
	switch kind {
	case Cluster:
		p.configs(p.declare(kind, "", section.key), section.value)
	case ACL:
		for _, item := range p.items(section.value, section.name) {
			p.acls(item)
		}
	case Quota:
		for _, item := range p.items(section.value, section.name) {
			p.quota(item)
		}
	default:
		for e := range p.entries(section.value, section.name) {
			r := p.declare(kind, e.name, e.key)
			p.named(r, e)
			if isOmitted(e.value) {
				p.lastWithoutSettings = r
			}
		}
	}
}

// declare refuses a second declaration, because it could not say which one wins.
func (p *parser) declare(kind Kind, name string, n *yaml.Node) *resource {
	if first := p.declared[id{kind, name}]; first != nil {
		p.fail(n, "%s is declared twice, first at %s", first, first.at)
	}
	r := p.declared.add(kind, name)
	r.at = p.place(n)
	return r
}

// named reads the body of a resource in a section that lists resources by name.
func (p *parser) named(r *resource, e entry) {
	if r.name == "" {
		p.fail(e.key, "a %s needs a name", r.kind)
	}
	switch r.kind {
	case Topic:
		p.topic(r, e)
	case Schema:
		p.schema(r, e.value)
	case User:
		p.user(r, e.value)
	case Tenant:
		p.tenant(r, e)
	case Share:
		p.share(r, e)
	case Policy:
		p.policy(r, e)
	case Link:
		p.link(r, e)
	case Node:
		if p.number(e.key, "a node's id", 0, math.MaxInt32).text != r.name {
			p.fail(e.key, "node %q: expected the plain id", r.name)
		}
		p.configs(r, e.value)
	default:
		p.configs(r, e.value)
	}
}

func (p *parser) topic(r *resource, e entry) {
	if internaltopic.ShardKindOf(r.name) != internaltopic.NoShard {
		p.fail(e.key, "%s is internal: the cluster creates and configures it", r)
	}
	fields := object{&p.reader, e.value, r.String(), map[string]*yaml.Node{}}
	for f := range p.entries(e.value, r.String()) {
		switch {
		case f.name == partitionsKey, f.name == replicasKey, f.name == configsKey:
			fields.values[f.name] = f.value
			p.checkValue(f.name, f.key, f.value)
		case strings.HasPrefix(strings.ToLower(f.name), "replication"):
			p.fail(f.key, "%s: unknown key %.100q, did you mean %s?", r, f.name, replicasKey)
		case definition(Topic, f.name) != nil:
			p.fail(f.key, "%s: %s belongs below the key configs", r, f.name)
		default:
			p.unknown(f, r.String(), []string{partitionsKey, replicasKey, configsKey})
		}
	}
	p.topicSettings(r, fields, configsKey)
}

// topicSettings reads a topic's partitions, replicas and configs. The parameter configs is the key below which the configs stand.
func (p *parser) topicSettings(r *resource, fields object, configs string) {
	p.configs(r, fields.at(configs))
	for _, key := range []string{partitionsKey, replicasKey} {
		if v, misplaced := r.settings[key]; misplaced {
			p.fail(&yaml.Node{Line: v.at.Line}, "%s: %s belongs beside the key %s, not below it", r, key, configs)
		}
		if n := fields.values[key]; n != nil {
			r.settings[key] = p.number(n, r.String()+": "+key, 1, map[string]int{partitionsKey: math.MaxInt32, replicasKey: math.MaxInt16}[key])
		}
	}
}

func (p *parser) configs(r *resource, n *yaml.Node) {
	for e := range p.entries(n, r.String()) {
		what := r.String() + ": " + e.name
		switch {
		case isNull(e.value):
			p.fail(e.key, `%s has no value; remove the line for the default, or write "" for an empty one`, what)
		case isSensitive(r.kind, e.name) || resolve(e.value).Kind == yaml.MappingNode:
			r.settings[e.name] = value{secret: p.secret(e.value, what), at: p.place(e.key)}
			if !isSensitive(r.kind, e.name) && definition(r.kind, e.name) != nil {
				p.fail(e.key, "%s is no secret: expected its value", what)
			}
		default:
			written := kafkaadmin.ConfigChange{Name: e.name, Value: strings.Join(p.texts(e.value, what), ",")}
			text, err := canonical(r.kind, e.name, written.Value)
			if err != nil {
				p.fail(e.key, "%s: %v", r, err)
			}
			r.settings[e.name] = value{text: text, at: p.place(e.key), reading: written.Reading()}
		}
	}
}

// secret reads the reference to a secret, which is {env: NAME} or {file: PATH}. Its error never shows what was written instead, since that
// may be the secret itself.
func (p *parser) secret(n *yaml.Node, what string) *Secret {
	s := &Secret{At: p.place(n)}
	isReference := resolve(n).Kind == yaml.MappingNode
	keys := 0
	if isReference {
		for e := range p.entries(n, what) {
			keys++
			switch e.name {
			case "env":
				s.Env = p.text(e.value, what)
			case "file":
				s.File = p.text(e.value, what)
			default:
				isReference = false
			}
		}
	}
	if !isReference || keys > 1 {
		p.fail(n, "%s is a secret, which must not be in the file: expected {env: NAME} or {file: PATH}", what)
	}
	return s
}

// The bounds of a user's iterations.
const minIterations, maxIterations = kafkaadmin.DefaultIterations, 16384

func (p *parser) user(r *resource, n *yaml.Node) {
	what := r.String()
	if err := kafkaadmin.CheckUserName(r.name); err != nil {
		p.fail(&yaml.Node{Line: r.at.Line}, "%v", err)
	}
	o := p.object(n, what, "password", "mechanisms", "iterations")
	r.password = &Secret{At: r.at}
	if o.has("password") {
		r.password = p.secret(o.at("password"), what+": password")
	}
	// Without a number, any that the cluster has will do.
	iterations := value{at: r.at}
	if o.has("iterations") {
		iterations = p.number(o.at("iterations"), what+": iterations", minIterations, maxIterations)
	}
	mechanisms := kafkaadmin.ScramMechanisms()
	if o.has("mechanisms") {
		mechanisms = o.choices("mechanisms", mechanisms...)
	}
	for _, m := range mechanisms {
		r.settings[m] = iterations
	}
}

func (p *parser) tenant(r *resource, e entry) {
	if err := tenant.CheckName(r.name); err != nil {
		p.fail(e.key, "%v", err)
	}
	o := p.object(e.value, r.String(), tenant.Keys()...)
	for _, key := range sortedKeys(o.values) {
		separator := ","
		if key == "principals" || key == "super.users" {
			separator = ";"
		}
		written := kafkaadmin.ConfigChange{Name: key, Value: strings.Join(o.texts(key), separator)}
		if resolve(o.at(key)).Tag == "!!bool" { // YAML also has True and FALSE, which the cluster does not take.
			written.Value = strings.ToLower(written.Value)
		}
		text, err := units.Plain(key, written.Value)
		if err == nil {
			_, err = tenant.Parse(r.name, map[string]string{key: text})
		}
		if err != nil {
			o.fail(key, "%v", err)
		}
		r.settings[key] = value{text: text, at: p.place(o.at(key)), reading: written.Reading()}
	}
}

// defaultEntity stands for the default of a quota's user, client id or address.
const defaultEntity = "<default>"

func (p *parser) quota(n *yaml.Node) {
	entityKinds := []string{"user", "client-id", "ip"}
	fields := p.object(n, "a quota", slices.Concat(entityKinds, kafkaadmin.QuotaKeys())...).values
	entity := kafkaadmin.QuotaEntity{}
	for _, kind := range entityKinds {
		if f := fields[kind]; f != nil {
			entity[kind] = new(p.text(f, "a quota's "+kind))
			if *entity[kind] == defaultEntity {
				entity[kind] = nil
			}
		}
	}
	if len(entity) == 0 {
		p.fail(n, "a quota needs a user, a client-id or an ip, each a name or %s", defaultEntity)
		return
	}
	r := p.declareQuota(entity, n)
	for _, key := range kafkaadmin.QuotaKeys() {
		if fields[key] != nil {
			p.limit(r, key, fields[key])
		}
	}
}

func (p *parser) declareQuota(entity kafkaadmin.QuotaEntity, n *yaml.Node) *resource {
	r := p.declare(Quota, entity.String(), n)
	r.entity = entity
	return r
}

func (p *parser) limit(quota *resource, key string, n *yaml.Node) {
	text := p.text(n, key)
	limit, err := kafkaadmin.ParseQuota(key, text)
	if err == nil && limit <= 0 {
		err = fmt.Errorf("%s is %.100q: expected a number above 0", key, text)
	}
	if err != nil {
		p.fail(n, "%s: %v", quota, err)
	}
	quota.settings[key] = value{text: formatQuota(limit), at: p.place(n)}
}
