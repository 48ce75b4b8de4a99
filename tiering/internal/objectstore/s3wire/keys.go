package s3wire

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Keys sign requests.
type Keys struct {
	Access, Secret, SessionToken string
	// Expires is when they are to be read again. It is zero if only a refusal calls for that.
	Expires time.Time
}

// fileKeysLife is how long the keys of a credentials file are used before it is read again.
const fileKeysLife = time.Minute

// ErrNoKeys means that the profile in the credentials file lacks a key.
var ErrNoKeys = errors.New("expected the lines aws_access_key_id=KEY and aws_secret_access_key=SECRET")

// NamesKeys reports whether the settings have keys or name their file. Otherwise each client searches the environment in its own way.
func (s *Settings) NamesKeys() bool { return s.AccessKey != "" || s.CredentialsFile != "" }

// ReadKeys returns the keys that the settings lead to now.
func (s *Settings) ReadKeys() (Keys, error) {
	switch {
	case s.CredentialsFile != "":
		return s.readCredentialsFile()
	case s.Reread == nil:
		return Keys{Access: s.AccessKey, Secret: s.SecretKey, SessionToken: s.SessionToken}, nil
	}
	value := func(name string) string { return strings.TrimSpace(s.Reread(s.KeyPrefix + name)) }
	return Keys{Access: value("access.key"), Secret: value("secret.key"), SessionToken: value("session.token")}, nil
}

// readCredentialsFile does not use the clients' parsers. They take different files, and MinIO's quotes a bad line, with its secret.
func (s *Settings) readCredentialsFile() (Keys, error) {
	text, err := config.ReadText(s.CredentialsFile)
	if err != nil {
		return Keys{}, fmt.Errorf("%scredentials.file: %w", s.KeyPrefix, err)
	}
	profile := cmp.Or(s.Profile, "default")
	values := sectionOf(text, profile)
	keys := Keys{
		Access: values["aws_access_key_id"], Secret: values["aws_secret_access_key"], SessionToken: values["aws_session_token"],
		Expires: time.Now().Add(fileKeysLife),
	}
	if keys.Access == "" || keys.Secret == "" {
		return Keys{}, fmt.Errorf("%scredentials.file: %s: %w below the line [%s]", s.KeyPrefix, s.CredentialsFile, ErrNoKeys, profile)
	}
	return keys, nil
}

var (
	sectionLine = regexp.MustCompile(`^\s*\[\s*(.*?)\s*]`)
	valueLine   = regexp.MustCompile(`^\s*(\w+)\s*[=:]\s*(.*?)(?:\s+[#;].*)?\s*$`)
)

// sectionOf returns the values of a section of an INI file, by their names in lower case. It skips lines of any other form.
func sectionOf(text, name string) map[string]string {
	values := map[string]string{}
	inside := false
	for line := range strings.Lines(text) {
		if m := sectionLine.FindStringSubmatch(line); m != nil {
			inside = m[1] == name
		} else if m := valueLine.FindStringSubmatch(line); m != nil && inside {
			values[strings.ToLower(m[1])] = strings.Trim(m[2], `"'`)
		}
	}
	return values
}

// NoCredentials is the error of a request for which there are no credentials. The store has refused nothing, so consumers see an outage,
// which they retry. It keeps only the text of the cause, because a token service's status and code would be taken for the store's.
func NoCredentials(cause error) error {
	return fmt.Errorf("%w: %w: %s", objectstore.ErrTransient, objectstore.ErrCredentials, cause.Error())
}
