package controllerd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/scram"
)

// bootstrapUsers reads the SCRAM users that a new cluster starts with. The file may be deleted after the first start.
func bootstrapUsers(node *configdef.Node, dir string) ([]*scram.Credential, error) {
	const key = "scram.bootstrap.users.file"
	path := node.String(key)
	if path == "" {
		return nil, nil
	}
	_, metaErr := os.Stat(filepath.Join(dir, metaFile))
	text, err := os.ReadFile(path)
	if deleted := metaErr == nil && errors.Is(err, fs.ErrNotExist); err != nil && !deleted {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	users, err := scram.ParseUsers(string(text), rand.Text)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", key, path, err)
	}
	return users, nil
}
