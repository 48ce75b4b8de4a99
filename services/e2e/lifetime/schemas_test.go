package lifetime

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

const (
	schemasTopic = "_schemas"
	// valueSchema is the first that a life registers, so valuePrefix names it.
	valueSchema = `{"type":"fixed","name":"Value","size":95}`
	valuePrefix = "\x00\x00\x00\x00\x01"
)

// issued is an id that a registry has acknowledged.
type issued struct {
	text, subject string
	// optional is set once a deletion or a failover may have removed it, and mirrored once a check has read it in the standby.
	optional, mirrored bool
}

// askRegistry sends a request such as "GET /subjects" to the gateway that n picks, and returns the status and the body.
func (s *site) askRegistry(n int, line, body string) (status int, answer []byte, _ error) {
	gateways := s.processesOf("gateway")
	url := testkit.RegistryURL(s.l.t, gateways[n%len(gateways)].Addresses["admin"])
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(s.l.context(), method, url+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true}
	if s.login != nil {
		transport.TLSClientConfig = s.login.TLS.Clone()
		req.SetBasicAuth(applicationUser, applicationPassword)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	return resp.StatusCode, answer, err
}

// registryAnswer is a schema, or a refusal.
type registryAnswer struct {
	ID      int32
	Schema  string
	Message string
}

// callRegistry waits for an answer that is no failure of the server. It must be a success, or "not found".
func (s *site) callRegistry(n int, line, body string) (got registryAnswer, found bool) {
	var status int
	var answer []byte
	s.l.await(ruleStuck, line+" in "+s.name, func() (err error) {
		status, answer, err = s.askRegistry(n, line, body)
		if status >= http.StatusInternalServerError {
			return fmt.Errorf("got %s", answer)
		}
		return err
	})
	if status != http.StatusOK && status != http.StatusNotFound {
		s.l.fail(ruleStuck, "%s in %s: got %s, want a success", line, s.name, answer)
	}
	if strings.HasPrefix(string(answer), "{") {
		s.l.must("read the registry's answer", json.Unmarshal(answer, &got))
	}
	return got, status == http.StatusOK
}

// addSchema registers a schema, whose id must then work through the next gateway at once.
func (l *life) addSchema(n int, subject, text string) {
	got, found := l.primary.callRegistry(n, "POST /subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, text))
	if !found {
		l.fail(ruleStuck, "register %s: got %s, want an id", text, got.Message)
	}
	if l.schemas[got.ID] == nil {
		l.schemas[got.ID] = &issued{text: text, subject: subject}
	}
	if earlier := l.schemas[got.ID].text; earlier != text {
		l.fail(ruleTwoSchemas, "id %d is given to %s, and was given to %s", got.ID, text, earlier)
	}
	l.checkID(l.primary, n+1, got.ID)
}

// checkID reports whether a gateway has an id, which must be so unless that is optional.
func (l *life) checkID(s *site, n int, id int32) bool {
	want := l.schemas[id]
	got, found := s.callRegistry(n, fmt.Sprint("GET /schemas/ids/", id), "")
	switch {
	case found && got.Schema != want.text:
		l.fail(ruleTwoSchemas, "id %d is %s in %s, and was given to %s", id, got.Schema, s.name, want.text)
	case !found && !want.optional:
		l.fail(ruleLost, "%s lacks id %d, which is %s", s.name, id, want.text)
	case !found:
		l.excuses.add(excuseSchemaMissing)
	}
	return found
}

// approve gives a topic its subject. The first one creates the registry's topic, which is then compacted as often as the others.
func (l *life) approve(name string) {
	first := len(l.schemas) == 0
	if first && l.primary.prefix != "" { // A tenant's new ids begin at a random place, and valuePrefix is fixed.
		l.primary.callRegistry(0, "PUT /mode?force=true", `{"mode":"IMPORT"}`)
		l.primary.callRegistry(0, "POST /subjects/"+name+"-value/versions", fmt.Sprintf(`{"id":1,"schema":%q}`, valueSchema))
		l.primary.callRegistry(0, "PUT /mode", `{"mode":"READWRITE"}`)
	}
	l.addSchema(0, name+"-value", valueSchema)
	if first {
		l.primary.mustRun("configs", "set", "topic", l.primary.prefix+schemasTopic,
			"segment.ms=400", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms="+millis(deleteRetention))
	}
}

func subjectOf(n int) string { return fmt.Sprint("subject-", n%2) }

// register adds a schema that no other step has. Any two of them are compatible.
func (l *life) register(_ *topic, n int) {
	l.addSchema(n, subjectOf(n), fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`, l.nextID()))
}

// purgeSubject deletes a subject for good, and with it the highest id.
func (l *life) purgeSubject(t *topic, n int) {
	l.register(t, n)
	for _, schema := range l.schemas {
		schema.optional = schema.optional || schema.subject == subjectOf(n)
	}
	l.primary.callRegistry(n+1, "DELETE /subjects/"+subjectOf(n), "")
	l.primary.callRegistry(n+2, "DELETE /subjects/"+subjectOf(n)+"?permanent=true", "")
}

// writeInvalid sends a value without a schema, with an id that nobody has, or with a payload that is too short.
func (l *life) writeInvalid(t *topic, n int) {
	if l.skips(!l.primary.serves(t)) {
		return
	}
	values := []string{"text", "\x00\x7f\xff\xff\xff", valuePrefix + "short"}
	value := values[l.random.IntN(len(values))]
	producer := l.producer(n)
	defer producer.Close()
	l.refusedAt[l.primary.name] = true
	err := producer.ProduceSync(l.context(), &kgo.Record{Topic: t.name, Key: []byte(tickKey), Value: []byte(value)}).FirstErr()
	if !errors.Is(err, kerr.InvalidRecord) {
		l.fail(ruleInvalid, "the value %q for %s: got %v, want INVALID_RECORD", value, t.name, err)
	}
}

// checkSchemas reads every id through every gateway of a site, which has caught up if it is the standby.
func (l *life) checkSchemas(s *site) {
	for id, schema := range l.schemas {
		for n := range zones {
			if l.checkID(s, n, id) && s == l.standby {
				schema.mirrored = true
			}
		}
	}
}

// strandSchemas tells the model that a failover may have left ids behind. They must never be given again.
func (l *life) strandSchemas() {
	for _, schema := range l.schemas {
		schema.optional = schema.optional || !schema.mirrored
	}
}

// awaitSubjects waits until the standby could validate, as an operator would before relying on it.
func (l *life) awaitSubjects() {
	for _, t := range l.allTopics() {
		l.await(ruleStuck, "the subject of "+t.name+" in the standby", func() error {
			if got, found := l.standby.callRegistry(0, "GET /subjects/"+t.name+"-value/versions/1", ""); !found {
				return errors.New(got.Message)
			}
			return nil
		})
	}
}

// reverseSchemas makes the old primary's registry a mirror. What it drops is saved apart from the topics' records.
func (l *life) reverseSchemas() {
	s := l.standby
	s.mustRun("mirrors", "reverse", s.prefix+schemasTopic, "--link", l.primary.name, "--save", filepath.Join(l.t.TempDir(), "schemas.jsonl"), "--execute")
}

// resyncSchemas follows the runbook if the registry's mirror has stopped because only one site has seen a purge, and reports whether it has.
func (l *life) resyncSchemas() bool {
	s := l.standby
	name := s.prefix + schemasTopic
	state := s.run("mirrors", "list", name, "--partitions").out
	if !strings.Contains(state, otherKeys) || !l.oneSiteHasMissedAPurge() {
		return false
	}
	l.excuses.add(excuseSchemasResync)
	s.mustRun("configs", "set", "topic", name, "deletion.protection.enable=false")
	s.mustRun("mirrors", "resync", name, "--discard", "--execute")
	l.await(ruleStuck, "the registry's topic to be mirrored again", func() error { return s.run("mirrors", "list", name, "--wait").want(0) })
	return true
}

// oneSiteHasMissedAPurge reports whether a site still serves an id that the other has deleted for good. That is the primary if a
// failover has left the purge behind.
func (l *life) oneSiteHasMissedAPurge() bool {
	for id, schema := range l.schemas {
		if !schema.optional {
			continue
		}
		inStandby := l.checkID(l.standby, 0, id)
		inPrimary := l.checkID(l.primary, 0, id)
		if inStandby && !inPrimary || inPrimary && !inStandby && l.standbyWasPrimary() {
			return true
		}
	}
	return false
}

// withSchemas makes some lives validate their topics, and adds the registry's actions around their faults and operations. It has a
// random stream of its own, so the other steps of a seed do not depend on it.
func (p *planner) withSchemas() plan {
	percent := 60
	if p.has(mirrored) { // These few lives have the failovers, which endanger ids most.
		percent = 100
	}
	if p.has(fromEnd) || p.maybe(percent, validated) == nil { // A link from the end would copy no schema.
		return p.plan
	}
	drawn := p.plan
	p.plan = plan{append(drawn[0], validated)}
	ofRegistry := slices.DeleteFunc(actions(), func(a action) bool { return a.class != registry || !p.pick(a.name) })
	for _, s := range drawn[1:] {
		if a, _ := findAction(s[0]); a.class != operation && a.class != fault || len(ofRegistry) == 0 {
			p.add(s)
			continue
		}
		p.act(ofRegistry[p.random.IntN(len(ofRegistry))].name, s[1])
		p.add(s)
		p.act(ofRegistry[p.random.IntN(len(ofRegistry))].name, s[1])
	}
	return p.plan
}
