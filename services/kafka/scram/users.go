package scram

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	userLine  = regexp.MustCompile(`^([A-Z0-9-]+)=\[(.*)\]$`)
	userField = regexp.MustCompile(`^\s*(name|password|salt|saltedpassword|iterations)=(?:"([^"]*)"|([^,]*))(?:,|$)`)
)

// ParseUsers reads one credential per line, in the syntax of `kafka-storage.sh format --add-scram`. Empty lines and lines that
// start with # are skipped. Errors never quote the text, which holds passwords.
func ParseUsers(text string, newSalt func() string) ([]*Credential, error) {
	var users []*Credential
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		user, err := parseUser(line, newSalt)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		users = append(users, user)
	}
	return users, nil
}

func parseUser(line string, newSalt func() string) (*Credential, error) {
	parts := userLine.FindStringSubmatch(line)
	if parts == nil {
		return nil, errors.New("expected SCRAM-SHA-256=[name=NAME,password=PASSWORD]")
	}
	m, ok := Named(parts[1])
	if !ok {
		return nil, errors.New("unknown mechanism; expected SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	fields := map[string]string{}
	for rest := parts[2]; rest != ""; {
		f := userField.FindStringSubmatch(rest)
		if f == nil {
			return nil, errors.New("unknown field; expected name, password, salt, saltedpassword or iterations, and quotes around values with commas")
		}
		fields[f[1]] = f[2] + f[3]
		rest = rest[len(f[0]):]
	}
	iterations, err := strconv.ParseInt(cmp.Or(fields["iterations"], strconv.Itoa(MinIterations)), 10, 32)
	salt, saltErr := base64.StdEncoding.DecodeString(fields["salt"])
	salted, saltedErr := base64.StdEncoding.DecodeString(fields["saltedpassword"])
	switch {
	case fields["name"] == "":
		return nil, errors.New("name is missing")
	case err != nil || iterations < MinIterations || iterations > MaxIterations:
		return nil, fmt.Errorf("iterations must be between %d and %d", MinIterations, MaxIterations)
	case saltErr != nil || saltedErr != nil:
		return nil, errors.New("salt and saltedpassword must be base64")
	case fields["password"] != "":
		if len(salt) == 0 {
			salt = []byte(newSalt())
		}
		return m.FromPassword(fields["name"], fields["password"], salt, int32(iterations))
	case len(salt) == 0 || len(salted) == 0:
		return nil, errors.New("expected password, or saltedpassword with salt")
	}
	return m.FromSaltedPassword(fields["name"], salted, salt, int32(iterations)), nil
}
