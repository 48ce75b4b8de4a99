package connect

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/cluster/config"
)

// People often have a cluster's address and credentials in an application's .env file, with variables such as KAFKA_BOOTSTRAP_SERVERS.
// This file lets --command-config take such a file, by translating its variables into Kafka's properties.

var (
	// assignment matches a variable of a .env file with its value: in double quotes, in single quotes, or up to the end of the line.
	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([A-Z][A-Z0-9_]*)[ \t]*=[ \t]*` +
		`(?:("(?:\\.|[^"\\])*"|'[^']*')[ \t]*(?:#.*)?|(.*))$`)
	variableName       = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)
	connectionProperty = regexp.MustCompile(`(?m)^[ \t]*(bootstrap\.servers?|security\.protocol|sasl\.[a-z.]+)[ \t=:]`)
	// serverVariable and clientVariable match the variables that stand for properties. SSL_ and CLIENT_ID need the prefix, because an
	// application has them for other connections too.
	serverVariable = regexp.MustCompile(`^((KAFKA_)?BOOTSTRAP_SERVERS?|KAFKA_BROKERS?)$`)
	clientVariable = regexp.MustCompile(`^((KAFKA_)?(SECURITY_PROTOCOL|SASL_.+|SCHEMA_REGISTRY_.+)|KAFKA_(SSL_.+|BASIC_AUTH_.+|CLIENT_ID))$`)
)

// variableOf returns the variable in a key of a file that was read as properties, or nothing.
func variableOf(key string) string {
	return variableName.FindString(strings.TrimSpace(strings.TrimPrefix(key, "export")))
}

// propertyOf returns the property that a variable stands for, or nothing.
func propertyOf(variable string) string {
	key := dotted(strings.TrimPrefix(variable, "KAFKA_"))
	switch {
	case serverVariable.MatchString(variable):
		return bootstrapKey
	case variable == "KAFKA_USERNAME", variable == "KAFKA_PASSWORD":
		return "sasl." + key
	case clientVariable.MatchString(variable):
		return key
	}
	return ""
}

// translateVariables replaces the variables in p, which was read from file, by the properties that they stand for. A file that also has
// the properties of a connection is no .env file, and stays as it is. A property that is set under its own name wins over a variable.
// Without withServer, the variables that name servers are passed over.
//
// It parses the file again, because a backslash and a quote mean other things in a .env file than in properties.
func translateVariables(p Properties, path string, file []byte, withServer bool) error {
	variables := map[string]string{}
	for key := range p {
		if name := variableOf(key); propertyOf(name) != "" {
			variables[name] = key
		}
	}
	if len(variables) == 0 {
		return nil
	}
	text, err := plainText(file)
	if err != nil {
		return err
	}
	if connectionProperty.MatchString(text) {
		return nil
	}
	own := maps.Clone(p)
	source := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(text, -1) {
		name := m[1]
		key := propertyOf(m[1])
		if key == "" || (key == bootstrapKey && !withServer) {
			continue
		}
		delete(p, variables[name])
		if _, isSet := own[key]; isSet || (key == bootstrapKey && bootstrap(own) != "") {
			continue
		}
		value, err := variableValue(m[2], m[3])
		if err != nil {
			return fmt.Errorf("%s: %s %w", path, name, err)
		}
		if earlier := source[key]; earlier != "" && earlier != name && p[key] != value {
			return fmt.Errorf("%s: %s and %s both stand for %s, and differ: remove one of them", path, earlier, name, key)
		}
		p[key] = value
		source[key] = name
	}
	return nil
}

// plainText is a file's text in UTF-8, with the line ends of Unix.
func plainText(file []byte) (string, error) {
	data, err := io.ReadAll(config.UTF8(bytes.NewReader(file)))
	return strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(data)), err
}

// variableValue takes a value that is either quoted or plain.
func variableValue(quoted, plain string) (string, error) {
	plain = strings.TrimSpace(trailingComment.ReplaceAllString(plain, ""))
	switch {
	case strings.HasPrefix(quoted, "'"):
		return quoted[1 : len(quoted)-1], nil
	case strings.Contains(quoted+plain, "${"):
		return "", errors.New("refers to another variable: write the value out, in single quotes if it has ${")
	case quoted != "":
		return strings.NewReplacer(`\"`, `"`, `\\`, `\`, `\n`, "\n", `\$`, "$").Replace(quoted[1 : len(quoted)-1]), nil
	case strings.IndexAny(plain, `"'`) == 0:
		return "", errors.New("begins with a quote that does not enclose its whole value")
	}
	return plain, nil
}
