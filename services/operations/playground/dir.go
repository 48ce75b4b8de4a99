package playground

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"chancery.example/chancery.git/services/base/properties"
)

// lockDir creates the directory and keeps other playgrounds out of it for as long as this process lives.
func lockDir(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "playground.lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("a playground runs in %s already: use another directory, or stop it with: chancery playground down --data %s", dir, dir)
		}
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return func() { _ = f.Close() }, nil
}

// checkQuorumStays refuses a plan that would move the voters of an existing quorum. They have each other's addresses in their data,
// and would wait forever. A single voter can move.
func checkQuorumStays(controller processPlan) error {
	const key = "controller.quorum.voters"
	// In a new playground both are missing, and the start reports any other error.
	data, _ := os.ReadDir(controller.properties["metadata.log.dir"])
	voters := controller.formerProperties()[key]
	if len(data) == 0 || !strings.Contains(voters, ",") || voters == controller.properties[key] {
		return nil
	}
	return fmt.Errorf("the controllers in %s were created as %s, and cannot move: start the playground with the --gateways, --controllers "+
		"and --base-port that it had, or use an empty directory; 'chancery playground add gateway' adds a gateway",
		filepath.Dir(controller.dir), voters)
}

const generatedHeader = "# Written by the playground at each start; what is changed here is lost.\n"

// encodeProperties returns a properties file.
func encodeProperties(values map[string]string) []byte {
	return []byte(generatedHeader + properties.Encode(values))
}
