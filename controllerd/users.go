package controllerd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/scram"
)

// errNoUsers only matters when the cluster is created. Afterwards the file may be emptied or deleted.
var errNoUsers = errors.New("nobody could log in to a cluster created without users; " +
	"expected a line such as SCRAM-SHA-512=[name=admin,password=SECRET], or remove the setting")

// bootstrapUsers reads the SCRAM users that a new cluster starts with.
func bootstrapUsers(node *configdef.Node, more string) ([]*scram.Credential, error) {
	const key = "scram.bootstrap.users.file"
	path := configdef.ScramBootstrapUsersFile.Of(node)
	if path == "" {
		return scram.ParseUsers(more, rand.Text)
	}
	text, err := config.ReadText(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s %s does not exist: %w", key, path, errNoUsers)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	users, err := scram.ParseUsers(text+"\n"+more, rand.Text)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", key, path, err)
	}
	if len(users) == 0 {
		return nil, fmt.Errorf("%s %s has no user: %w", key, path, errNoUsers)
	}
	return users, nil
}
