package stores

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/objectstore/s3wire"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
)

// Config is the settings of stores and of the cold reader.
type Config struct {
	// Store holds the settings common to all stores.
	Store segmentstore.Config
	// DirPath is where the store "dir" keeps its files.
	DirPath string
	// S3 locates the bucket for the "s3" and "minio" stores.
	S3 s3wire.Settings
	// ColdRead configures segment reads.
	ColdRead coldread.Config
	// settingPrefix is the prefix of the setting names, for messages.
	settingPrefix string
}

// s3Settings returns the bucket's settings, with one connection per concurrent request.
func (c *Config) s3Settings(logger *slog.Logger) s3wire.Settings {
	s := c.S3
	s.MaxConnections = c.Store.RequestConcurrency
	if err := s.CheckStorageClass(); err != nil {
		logger.Warn("copies will fail if the store archives this storage class as Amazon S3 does", "error", err)
	}
	if !c.Store.DeleteVersions {
		s.OnVersioned = sync.OnceFunc(func() {
			logger.Warn("the bucket is versioned, so deleted objects still take space and keep their records: expire noncurrent versions with a lifecycle rule, or set "+
				c.settingPrefix+"delete.versions=true", "bucket", s.Bucket)
		})
	}
	return s
}

// Setting is one of the settings; docs/reference/object-stores.md describes them.
type Setting struct {
	Name, Default string
	set           func(value string) error
}

// Settings returns all settings, without the prefix.
func Settings() []Setting { return new(Config).settings() }

// Problem is an invalid setting.
type Problem struct {
	Key string
	// Unknown is set if there is no such setting.
	Unknown bool
	// Err says what is wrong, and names the setting.
	Err error
}

// Parse reads the settings of a process that begin with the prefix set by remote.log.storage.manager.impl.prefix. The error
// names every unknown one and every bad value.
func Parse(values map[string]string, prefix, clusterID string) (*Config, error) {
	c, problems := parse(values, prefix, clusterID)
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = p.Err
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return c, nil
}

// Problems validates the named store's settings, as far as possible without contacting it.
func Problems(values map[string]string, name, prefix string) []Problem {
	c, problems := parse(values, prefix, "")
	if len(problems) > 0 {
		return problems
	}
	var err error
	switch name {
	case "dir":
		err = c.checkDir()
	case "s3":
		err = c.S3.Check()
	case "minio":
		err = errors.Join(c.S3.Check(), c.S3.CheckEndpoint())
	default:
		return []Problem{{Key: ClassNameConfig, Err: unknownStore(name)}}
	}
	if err != nil {
		return []Problem{{Err: err}}
	}
	return nil
}

// checkDir validates the settings of a directory store.
func (c *Config) checkDir() error {
	if c.DirPath == "" {
		return fmt.Errorf("%sdir.path is not set: it names the directory of the object store", c.settingPrefix)
	}
	return nil
}

func parse(values map[string]string, prefix, clusterID string) (*Config, []Problem) {
	c := &Config{Store: segmentstore.DefaultConfig(), ColdRead: coldread.DefaultConfig(), settingPrefix: prefix}
	c.Store.ClusterID = clusterID
	c.S3.KeyPrefix = prefix
	var known []string
	var problems []Problem
	for _, s := range c.settings() {
		known = append(known, s.Name)
		value, ok := values[prefix+s.Name]
		if !ok {
			value = s.Default
		}
		if value == "" && s.Default == "" {
			continue
		}
		if err := s.set(strings.TrimSpace(value)); err != nil {
			problems = append(problems, Problem{Key: prefix + s.Name, Err: fmt.Errorf("%s%s is %q: %w", prefix, s.Name, value, err)})
		}
	}
	slices.Sort(known)
	all := strings.Join(known, ", ")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if rest, ok := strings.CutPrefix(name, prefix); ok && !slices.Contains(known, rest) {
			problems = append(problems, Problem{Key: name, Unknown: true, Err: fmt.Errorf("%s is not known; there are %s", name, all)})
		}
	}
	if values[prefix+"path.style"] == "" {
		c.S3.PathStyle = c.S3.Endpoint != ""
	}
	return c, problems
}

// settings returns the table of all settings, which change c.
func (c *Config) settings() []Setting {
	return []Setting{
		{"prefix", "", checked(&c.Store.Prefix, segmentobject.CheckPrefix)},
		{"dir.path", "", text(&c.DirPath)},
		{"bucket", "", text(&c.S3.Bucket)},
		{"endpoint", "", text(&c.S3.Endpoint)},
		{"region", "", text(&c.S3.Region)},
		{"path.style", "", flag(&c.S3.PathStyle)},
		{"access.key", "", text(&c.S3.AccessKey)},
		{"secret.key", "", text(&c.S3.SecretKey)},
		{"session.token", "", text(&c.S3.SessionToken)},
		{"credentials.file", "", text(&c.S3.CredentialsFile)},
		{"credentials.profile", "", text(&c.S3.Profile)},
		{"tls.ca.file", "", text(&c.S3.CAFile)},
		{"checksum", "when_supported", c.setChecksum},
		{"storage.class", "", text(&c.S3.StorageClass)},
		{"sse", "", oneOf(&c.S3.SSE, "AES256", "aws:kms")},
		{"sse.kms.key.id", "", text(&c.S3.SSEKeyID)},
		{"put.max.bytes", "67108864", number(&c.Store.PutMaxBytes, 1, 5<<30)},
		{"part.size.bytes", "16777216", wholeMiB(&c.Store.PartBytes, 5<<20, 5<<30)},
		{"part.concurrency", "4", number(&c.Store.PartConcurrency, 1, 64)},
		{"request.concurrency", "64", number(&c.Store.RequestConcurrency, 2, 4096)},
		{"request.attempts", "4", number(&c.Store.Attempts, 1, 100)},
		{"request.timeout.ms", "10000", millis(&c.Store.RequestTimeout)},
		{"read.stall.timeout.ms", "5000", millis(&c.Store.StallTimeout)},
		{"if.none.match", "true", flag(&c.Store.IfAbsent)},
		{"delete.versions", "", c.setDeleteVersions},
		{"price.put.dollars", "0.000005", price(&c.Store.PutDollars)},
		{"price.get.dollars", "0.0000004", price(&c.Store.GetDollars)},
		{"cache.memory.bytes", "268435456", number(&c.ColdRead.MemoryBytes, 8<<20, 1<<40)},
		{"cache.index.bytes", "67108864", number(&c.ColdRead.IndexBytes, 1<<20, 1<<40)},
		{"cache.disk.path", "", text(&c.ColdRead.DiskPath)},
		{"cache.disk.bytes", "10737418240", number(&c.ColdRead.DiskBytes, 64<<20, 1<<50)},
		{"read.ahead.max.bytes", "67108864", number(&c.ColdRead.ReadAheadMaxBytes, 0, 1<<30)},
		{"read.concurrency", "32", number(&c.ColdRead.Concurrency, 1, 1024)},
		{"read.timeout.ms", "30000", millis(&c.ColdRead.FillTimeout)},
	}
}

func text(field *string) func(string) error { return checked(field, func(string) error { return nil }) }

// checked is a setting of any text that check lets pass.
func checked(field *string, check func(string) error) func(string) error {
	return func(value string) error {
		*field = value
		return check(value)
	}
}

// oneOf is a setting with a fixed set of values.
func oneOf(field *string, values ...string) func(string) error {
	return checked(field, func(value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("expected one of %s", strings.Join(values, ", "))
		}
		return nil
	})
}

func (c *Config) setDeleteVersions(value string) error {
	err := flag(&c.Store.DeleteVersions)(value)
	c.Store.KeepVersions = !c.Store.DeleteVersions
	return err
}

func (c *Config) setChecksum(value string) error {
	switch value {
	case "when_supported":
		c.Store.Checksums = blob.ObjectChecksums
	case "when_required":
		c.Store.Checksums = blob.NoChecksums
	default:
		return errors.New("expected when_supported or when_required")
	}
	return nil
}

func number[T ~int | ~int64](field *T, least, most int64) func(string) error {
	return func(value string) error {
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < least || n > most {
			return fmt.Errorf("expected a whole number from %d to %d", least, most)
		}
		*field = T(n)
		return nil
	}
}

func price(field *float64) func(string) error {
	return func(value string) error {
		n, err := strconv.ParseFloat(value, 64)
		if err != nil || !(n >= 0 && n <= 1) {
			return errors.New("expected a number of dollars from 0 to 1, such as 0.000005")
		}
		*field = n
		return nil
	}
}

func wholeMiB(field *int64, least, most int64) func(string) error {
	return func(value string) error {
		if err := number(field, least, most)(value); err != nil || *field%(1<<20) == 0 {
			return err
		}
		return fmt.Errorf("expected whole MiB, such as %d", (*field>>20+1)<<20)
	}
}

func millis(field *time.Duration) func(string) error {
	return func(value string) error {
		var ms int64
		err := number(&ms, 100, 24*60*60*1000)(value)
		*field = time.Duration(ms) * time.Millisecond
		return err
	}
}

func flag(field *bool) func(string) error {
	return func(value string) error {
		value = strings.ToLower(value)
		if value != "true" && value != "false" {
			return errors.New("expected true or false")
		}
		*field = value == "true"
		return nil
	}
}
