package manifest

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
)

// Files may also hold objects in the form of Kubernetes: Strimzi's KafkaTopic and KafkaUser, and the Secrets with the users' passwords.
// This file reads what such objects have in common, and gives each user its password once all files are read. strimzi.go reads the two
// kinds.

// kubernetesObject is a document, or an item of a List, in the form of Kubernetes.
type kubernetesObject struct {
	object
	place                 Place
	meta                  object
	kind, name, namespace string
}

// kubernetesSecret is only read if a user names it. None of its values may ever be in a message.
type kubernetesSecret struct {
	kubernetesObject
	encoded, plain object
	used           bool
}

// passwordSource is where a user's password is, among Secrets that may come in a later file.
type passwordSource struct {
	user                   *resource
	secret, namespace, key string
}

func isKubernetes(document *yaml.Node) bool {
	for pair := range slices.Chunk(document.Content, 2) {
		if document.Kind == yaml.MappingNode && (pair[0].Value == "apiVersion" || pair[0].Value == "kind") {
			return true
		}
	}
	return false
}

func (p *parser) kubernetes(n *yaml.Node) {
	document := p.object(n, "the document")
	if !document.has("items") || !strings.HasSuffix(document.text("kind"), "List") {
		p.kubernetesObject(document)
		return
	}
	items := p.items(document.at("items"), "items")
	if len(items) == 0 {
		p.doubts = append(p.doubts, doubt{at: p.place(n), text: "the list is empty, as if kubectl had found nothing; fill it, or remove it"})
	}
	for _, item := range items {
		p.kubernetesObject(p.object(item, "an item of the list"))
	}
}

func (p *parser) kubernetesObject(o object) {
	o.need("apiVersion", "kind")
	k := kubernetesObject{object: o, place: p.place(o.node), meta: o.child("metadata"), kind: o.text("kind")}
	k.name = k.meta.text("name")
	k.namespace = k.meta.text("namespace")
	k.what = fmt.Sprintf("%s %q", k.kind, k.name)
	switch {
	case k.kind == "Secret":
		p.secrets = append(p.secrets, &kubernetesSecret{kubernetesObject: k, encoded: k.child("data"), plain: k.child("stringData")})
	case spelling.Nearest(strings.ToLower(k.kind), []string{"kafkatopic", "kafkauser"}) != "":
		p.strimzi(k)
	default:
		p.leaveOut(k.place, "%s is left out: only %s and %s are applied", k.what, kafkaTopic, kafkaUser)
	}
}

func (p *parser) leaveOut(at Place, format string, args ...any) {
	p.LeftOut = append(p.LeftOut, at.errorf(format, args...).Error())
}

// findPasswords gives users the passwords in the files' Secrets. A user without one can still exist in the cluster.
func (p *parser) findPasswords() {
	byName := lists.Group(p.secrets, func(s *kubernetesSecret) string { return s.name })
	for _, from := range p.passwords {
		// kubectl gives an object without a namespace the one on its command line.
		found := slices.DeleteFunc(slices.Clone(byName[from.secret]), func(s *kubernetesSecret) bool {
			return s.namespace != from.namespace && s.namespace != "" && from.namespace != ""
		})
		password := from.user.password
		var err error
		switch len(found) {
		case 0:
			password.advice = fmt.Sprintf("add the Secret %q with the key %s to the files, or first run 'chancery users set %s --mechanism %s'",
				from.secret, from.key, from.user.name, scramSHA512)
			p.leaveOut(password.At, "the password of %s is left out: the files have no Secret %q", from.user, from.secret)
		case 1:
			found[0].used = true
			password.text, err = found[0].value(from.key)
		default:
			err = fmt.Errorf("it is also at %s", found[1].place)
		}
		if err != nil {
			p.errs = append(p.errs, found[0].place.errorf("%s has no usable password for %s: %w", found[0].what, from.user, err))
		}
	}
	for _, s := range p.secrets {
		if !s.used {
			p.leaveOut(s.place, "%s is left out: no %s takes its password from it", s.what, kafkaUser)
		}
	}
}

func (s *kubernetesSecret) value(key string) (string, error) {
	n := resolve(cmp.Or(s.plain.values[key], s.encoded.at(key)))
	decoded, err := base64.StdEncoding.DecodeString(n.Value)
	switch {
	case s.has("sops"):
		return "", errors.New("it is encrypted; decrypt it with sops first")
	case isNull(n) || n.Value == "":
		return "", fmt.Errorf("the key %q is missing or empty", key)
	case s.plain.has(key):
		return n.Value, nil
	case err != nil:
		return "", fmt.Errorf("the key %q under data is not base64; plain text belongs under stringData", key)
	}
	return string(decoded), nil
}

// plainScalar respells a value as kubectl does, which reads YAML 1.1: Helm's 6.048e+08 is a whole number, and yes is true.
func plainScalar(n *yaml.Node) {
	var truth bool
	var number float64
	var whole int64
	switch {
	case n.Style != 0 || n.Kind != yaml.ScalarNode || isNull(n):
	case n.Tag == "!!int" && n.Decode(&whole) == nil:
		n.Value = strconv.FormatInt(whole, 10)
	case n.Tag == "!!float" && n.Decode(&number) == nil:
		n.Value = strconv.FormatFloat(number, 'f', -1, 64)
	case n.Decode(&truth) == nil:
		n.Value = strconv.FormatBool(truth)
	}
}
