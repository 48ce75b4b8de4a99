package tiering

import (
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// CheckSettings reports invalid object store settings with their locations.
func CheckSettings(s *config.Settings) error {
	node := s.Node()
	if !configdef.RemoteLogStorageSystemEnable.Of(node) {
		return nil
	}
	prefix := configdef.RemoteLogStorageManagerImplPrefix.Of(node)
	var errs []error
	for _, p := range stores.Problems(s.Map(), configdef.RemoteLogStorageManagerClassName.Of(node), prefix) {
		err := explain(p, prefix)
		if where := s.Where(p.Key); where != "" {
			err = fmt.Errorf("%s: %w", where, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// explain returns a problem's error, or what an unknown setting was most likely meant to be.
func explain(p stores.Problem, prefix string) error {
	if !p.Unknown {
		return p.Err
	}
	var names []string
	for _, known := range stores.Settings() {
		names = append(names, prefix+known.Name)
	}
	if near := spelling.Nearest(p.Key, names); near != "" {
		return fmt.Errorf("unknown key %s, did you mean %s?", p.Key, near)
	}
	return p.Err
}

// JudgeSetting returns what becomes of one of the object store's settings, and why. Any other key counts as applied.
func JudgeSetting(s *config.Settings, key string, runsTiering bool) (configcheck.Outcome, string) {
	node := s.Node()
	prefix := configdef.RemoteLogStorageManagerImplPrefix.Of(node)
	enabled := configdef.RemoteLogStorageSystemEnable.Of(node)
	for _, p := range stores.Problems(s.Map(), configdef.RemoteLogStorageManagerClassName.Of(node), prefix) {
		switch {
		case p.Key != key:
		case runsTiering && enabled:
			return configcheck.Refused, explain(p, prefix).Error()
		default:
			return configcheck.NoEffect, explain(p, prefix).Error()
		}
	}
	setting, ofStore := strings.CutPrefix(key, prefix)
	switch {
	case !ofStore && strings.HasPrefix(key, "rsm.config."):
		return configcheck.NoEffect, "It lacks the prefix that remote.log.storage.manager.impl.prefix sets."
	case !ofStore || !runsTiering:
		return configcheck.Applied, ""
	case !enabled:
		return configcheck.NoEffect, "It needs remote.log.storage.system.enable=true."
	}
	if reason := stores.WhyPointless(s.Map(), prefix, setting); reason != "" {
		return configcheck.NoEffect, reason
	}
	return configcheck.Applied, ""
}

// NamesBucket reports whether the settings point to a bucket, whichever store they select.
func NamesBucket(properties map[string]string) bool { return settings.NamesBucket(properties) }
