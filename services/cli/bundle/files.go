package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// maxLogBytes is how much of the end of each log is kept.
const maxLogBytes = 8 << 20

func expand(patterns []string) (paths []string) {
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern)
		if len(matches) == 0 { // opening it will say why
			matches = []string{pattern}
		}
		paths = append(paths, matches...)
	}
	return lists.Distinct(paths)
}

func (c *collector) settings() {
	for _, path := range expand(c.Configs) {
		name := "settings/" + flatName(path)
		// A variable that only the service's environment has is no reason to leave the file out.
		settings, err := config.Read(path, nil)
		if settings == nil {
			if _, statErr := os.Stat(path); statErr == nil && !errors.Is(err, fs.ErrPermission) {
				err = errors.New("not a valid properties file") // the parser quotes values
			}
			c.add(name, nil, err)
			continue
		}
		values := settings.Map()
		c.scrubber.learn(values)
		for _, key := range []string{"log.dirs", "log.dir", "metadata.log.dir"} {
			c.DataDirs = append(c.DataDirs, configdef.SplitList(values[key])...)
		}
		var text bytes.Buffer
		for _, s := range settings.Changed() {
			// An unknown key may be the rest of a secret whose line lacks its backslash.
			if configdef.Lookup(configdef.BrokerResource, s.Key) == nil && !strings.HasPrefix(s.Key, "rsm.config.") {
				fmt.Fprintf(&text, "# %s: an unknown key\n", s.Where)
			} else {
				fmt.Fprintf(&text, "%s=%s\n", s.Key, disclose(s.Key, s.Value))
			}
		}
		c.add(name, text.Bytes(), nil)
	}
}

func (c *collector) logs() {
	segment := regexp.MustCompile(`^\d{20}\.`)
	for _, path := range expand(c.Logs) {
		name := "logs/stdin.log"
		var data []byte
		var err error
		if path == "-" {
			data, err = tail(c.Stdin)
		} else {
			name = "logs/" + flatName(path)
			data, err = tailOfFile(path)
		}
		if segment.MatchString(filepath.Base(path)) || bytes.Contains(data[:min(len(data), 1024)], []byte{0}) {
			data = nil
			err = errors.New("left out: it is not a text file, and may hold records")
		}
		c.add(name, []byte(c.scrubber.scrub(string(data))), err)
	}
}

func tailOfFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	_, _ = f.Seek(-maxLogBytes-1, io.SeekEnd) // a shorter file, or a pipe, is read from its start
	return tail(f)
}

// tail returns the last whole lines that fit into maxLogBytes.
func tail(r io.Reader) ([]byte, error) {
	var b bytes.Buffer
	for {
		n, err := b.ReadFrom(io.LimitReader(r, maxLogBytes))
		if b.Len() > maxLogBytes {
			b.Next(b.Len() - maxLogBytes)
			_, _ = b.ReadBytes('\n')
		}
		if n == 0 || err != nil {
			return b.Bytes(), err
		}
	}
}

// disks adds up the files of each directory below the data directories.
func (c *collector) disks(ctx context.Context) {
	type usage struct {
		Files int   `json:"files"`
		Bytes int64 `json:"bytes"`
	}
	for _, root := range lists.Distinct(c.DataDirs) {
		dirs := map[string]usage{}
		var failure error
		err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
			if failure == nil {
				failure = err
			}
			if err == nil && entry.Type().IsRegular() {
				if info, err := entry.Info(); err == nil { // retention may have deleted it
					u := dirs[filepath.Dir(path)]
					dirs[filepath.Dir(path)] = usage{u.Files + 1, u.Bytes + info.Size()}
				}
			}
			return ctx.Err()
		})
		if failure == nil {
			failure = err
		}
		c.addJSON("disks/"+flatName(root)+".json", dirs, failure)
	}
}
