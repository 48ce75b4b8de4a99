package bundle

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/jaas"
)

// A bundle is sent to other people, so it must have no secrets. The first line of defense is disclose, which shows a setting's value
// only if its key is known to be harmless. The second is the scrubber, which searches logs and error messages for known secrets, and
// for text that looks like one.

const hidden = "[hidden]"

// harmlessKeys are the settings of type text whose values a bundle shows. A key that is added later is hidden until it is listed.
const harmlessKeys = `
	listeners advertised.listeners listener.security.protocol.map controller.listener.names inter.broker.listener.name
	grpc.listeners advertised.grpc.listeners admin.listeners console.listeners console.records schema.registry.listeners
	controller.quorum.voters controller.quorum.bootstrap.servers process.roles broker.rack
	log.dir log.dirs metadata.log.dir cordoned.log.dirs log.level log.format
	cleanup.policy log.cleanup.policy compression.type message.timestamp.type log.message.timestamp.type
	leader.replication.throttled.replicas follower.replication.throttled.replicas
	authorizer.class.name sasl.enabled.mechanisms ssl.client.auth ssl.enabled.protocols ssl.keystore.type ssl.truststore.type
	group.coordinator.rebalance.protocols group.consumer.assignors group.consumer.migration.policy quota.scope replica.selector.class`

// disclose returns a setting's value if its key is listed, or is known to be a number or a switch.
func disclose(key, value string) string {
	value = strings.TrimSpace(value)
	if _, err := strconv.ParseFloat(value, 64); err == nil || strings.EqualFold(value, "true") || strings.EqualFold(value, "false") {
		d := cmp.Or(configdef.Lookup(configdef.TopicResource, key), configdef.Lookup(configdef.BrokerResource, key))
		if d != nil && slices.Contains([]configdef.Type{configdef.Boolean, configdef.Short, configdef.Int, configdef.Long, configdef.Double}, d.Type) {
			return value
		}
	}
	// A "=" means that a stray backslash has joined the next line to this one.
	if slices.Contains(strings.Fields(harmlessKeys), key) && !strings.Contains(value, "=") {
		return value
	}
	return hidden
}

// scrubber is the second line of defense, for free text. Chancery logs no secrets, but what shares its log may.
type scrubber struct {
	secrets                          []string
	secretKey, labeled, userinfo     *regexp.Regexp
	privateKey, jsonString, webToken *regexp.Regexp
}

const secretWords = "password|passwd|secret|token|credential|signature|authorization|bearer|jaas|access.key|access_key|user.info|" +
	"passphrase|api.key|api_key|api-key|apikey|private_key|cookie"

func newScrubber() *scrubber {
	return &scrubber{
		secretKey:  regexp.MustCompile(`(?i)(password|secret|token|key|key\.id|user\.info|headers)$|^user_`),
		labeled:    regexp.MustCompile(`(?i)((?:` + secretWords + `)[\w.-]*\\?"?\s*[=:]\s*|bearer |--[\w-]*(?:` + secretWords + `) ).*`),
		userinfo:   regexp.MustCompile(`(://)[^/\s]*@`),
		privateKey: regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|\z)`),
		jsonString: regexp.MustCompile(`"(?:[^"\\]|\\.)*"`),
		webToken:   regexp.MustCompile(`eyJ[\w-]+\.[\w-]+\.[\w-]*`),
	}
}

// learn remembers the secrets among settings.
func (s *scrubber) learn(settings map[string]string) {
	const shortest = 4 // anything shorter would be found all over
	for key, value := range settings {
		if module, err := jaas.Parse(value); err == nil {
			s.learn(module.Options)
		}
		value = strings.TrimSpace(value)
		if len(value) >= shortest && s.secretKey.MatchString(key) {
			quoted := strconv.Quote(value)
			s.secrets = append(s.secrets, value, quoted[1:len(quoted)-1])
		}
	}
	slices.SortFunc(s.secrets, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	s.secrets = slices.Compact(s.secrets)
}

// scrub hides the known secrets, and the rest of each line after a label such as "password=".
func (s *scrubber) scrub(text string) string {
	var b strings.Builder
	words := strings.Split(secretWords, "|")
	for line := range strings.Lines(s.privateKey.ReplaceAllString(text, hidden)) {
		// The pattern has no literal prefix, and would take seconds for a log.
		if lower := strings.ToLower(line); slices.ContainsFunc(words, func(word string) bool { return strings.Contains(lower, word) }) {
			// Kafka's error names, such as TOPIC_AUTHORIZATION_FAILED, are no labels.
			line = s.labeled.ReplaceAllString(strings.ReplaceAll(line, "_AUTHORIZATION_FAILED: ", "_AUTHORIZATION_FAILED, "), "${1}"+hidden)
		}
		b.WriteString(line)
	}
	text = s.webToken.ReplaceAllString(s.userinfo.ReplaceAllString(b.String(), "${1}"+hidden+"@"), hidden)
	for _, secret := range s.secrets {
		text = strings.ReplaceAll(text, secret, hidden)
	}
	return text
}

// scrubJSON scrubs each string of valid JSON.
func (s *scrubber) scrubJSON(data []byte) []byte {
	scrubbed := map[string][]byte{} // most strings are keys, which repeat in each row
	return s.jsonString.ReplaceAllFunc(data, func(quoted []byte) []byte {
		if scrubbed[string(quoted)] == nil {
			var text string
			_ = json.Unmarshal(quoted, &text)
			scrubbed[string(quoted)], _ = json.Marshal(s.scrub(text))
		}
		return scrubbed[string(quoted)]
	})
}
