package console

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// registriesMaxAge is how soon a new tenant, token or certificate takes effect. It also ends the life of cached schemas.
const registriesMaxAge = time.Minute

// registries are the schema registries of the tenants, and under the empty name that of all other users. They come only from the
// gateway's own configuration: a tenant who could set one could make the gateway send requests into the operator's network.
type registries struct {
	address, file string
	roots         *x509.CertPool
	logger        *slog.Logger

	mu       sync.Mutex
	byTenant map[string]*browse.Registry
	readAt   time.Time
}

func newRegistries(node *configdef.Node, roots *x509.CertPool, logger *slog.Logger) (r *registries, err error) {
	r = &registries{address: configdef.ConsoleSchemaRegistryURL.Of(node), file: configdef.ConsoleSchemaRegistriesFile.Of(node), roots: roots, logger: logger}
	r.byTenant, err = r.read()
	return r, err
}

// of returns a tenant's configured registry, or nil. It never falls back to that of the other users, in which a tenant could read
// others' schemas by producing records with their ids. It reads the file again once registriesMaxAge has passed.
func (r *registries) of(tenant string, now time.Time) *browse.Registry {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != "" && now.Sub(r.readAt) > registriesMaxAge {
		r.readAt = now
		if byTenant, err := r.read(); err != nil {
			r.logger.Warn("the console keeps its previous schema registries", "error", err)
		} else {
			r.byTenant = byTenant
		}
	}
	return r.byTenant[tenant]
}

func (r *registries) read() (map[string]*browse.Registry, error) {
	file, err := config.Read(r.file, nil)
	if err != nil {
		return nil, fmt.Errorf("console.schema.registries.file: %w", err)
	}
	known := []string{"url", "basic.auth.user.info", "bearer.auth.token"}
	// This only collects the keys that SettingsOf asks for.
	tlsconfig.SettingsOf(func(key string) string { known = append(known, key); return "" })
	settings := map[string]map[string]string{}
	where := map[string]string{}
	if r.address != "" {
		settings[""] = map[string]string{"url": r.address}
		where[""] = "console.schema.registry.url"
	}
	values := file.Map()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		name := ""
		setting := key
		if rest, ok := strings.CutPrefix(key, "tenant."); ok {
			name, setting, _ = strings.Cut(rest, ".")
			if err := tenant.CheckName(name); err != nil {
				return nil, fmt.Errorf("%s: %w", file.Where(key), err)
			}
		}
		if !slices.Contains(known, setting) {
			return nil, fmt.Errorf("%s: unknown key %q: expected one of %s, alone or after tenant.NAME", file.Where(key), key, strings.Join(known, ", "))
		}
		if settings[name] == nil {
			settings[name] = map[string]string{}
		}
		settings[name][setting] = strings.TrimSpace(values[key])
		where[name] = file.Where(key)
	}
	byTenant := map[string]*browse.Registry{}
	for name, own := range settings {
		byTenant[name], err = r.open(own)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", where[name], err)
		}
	}
	return byTenant, nil
}

func (r *registries) open(settings map[string]string) (*browse.Registry, error) {
	if settings["url"] == "" {
		return nil, errors.New("this schema registry has no url")
	}
	files := tlsconfig.SettingsOf(func(key string) string { return settings[key] })
	store, err := tlsconfig.Open(files)
	if err != nil {
		return nil, err
	}
	return browse.NewRegistry(browse.RegistryConfig{
		URL: settings["url"], UserInfo: settings["basic.auth.user.info"], BearerToken: settings["bearer.auth.token"],
		TLS: &tls.Config{RootCAs: cmp.Or(store.Roots(), r.roots), Certificates: store.Certificates()},
	})
}
