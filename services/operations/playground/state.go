package playground

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/base/vfs"
)

// stateFile is where commands find the supervisor of a directory.
const stateFile = "playground.json"

// stateOnDisk is the content of the state file: who supervises, how to reach it, and what ran when it was written.
type stateOnDisk struct {
	PID     int    `json:"pid"`
	Control string `json:"control"`
	// Secret must come with each command. The file is readable by its owner alone.
	Secret    string    `json:"secret"`
	Bootstrap []string  `json:"bootstrap"`
	Processes []Process `json:"processes"`
}

// writeJSON replaces a file atomically, so that a reader never sees a partial one. Only the owner can read it.
func writeJSON(path string, value any) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return vfs.WriteSecret(path, append(data, '\n'))
}

func readJSON[T any](path string) (value T, _ error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return value, err
	}
	if err := json.Unmarshal(data, &value); err != nil {
		return value, fmt.Errorf("%s: %w", path, err)
	}
	return value, nil
}

func readState(dir string) (stateOnDisk, error) {
	s, err := readJSON[stateOnDisk](filepath.Join(dir, stateFile))
	if errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("no playground runs in %s: there is no %s", dir, stateFile)
	}
	return s, err
}
