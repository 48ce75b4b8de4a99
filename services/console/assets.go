package console

import (
	"bytes"
	"embed"
	"fmt"
	"hash/crc32"
	"html/template"
	"io/fs"
	"net/http"
	"time"

	"chancery.example/chancery.git/services/extensions/tenantname"
)

//go:embed static templates
var assets embed.FS

// templateSet renders for one request at a time. A template's functions are bound when it is parsed, and those that show names need
// to know which tenants the user may see.
type templateSet struct {
	*template.Template
	tenants *tenantname.Tenants
}

func parseTemplates() (set *templateSet, err error) {
	set = new(templateSet)
	set.Template, err = template.New("").Funcs(templateFuncs()).Funcs(template.FuncMap{
		"shown":     func(stored string) string { return tenantname.Name(stored).Show(set.tenants) },
		"principal": func(stored string) string { return tenantname.Principal(stored).Show(set.tenants) },
		"message":   func(text string) string { return tenantname.Message(text).Show(set.tenants) },
	}).ParseFS(assets, "templates/*.html")
	return set, err
}

// idleTemplateSets is how many pages can be rendered at once without parsing the templates again.
const idleTemplateSets = 4

// templatePool has the sets that no request is using.
type templatePool chan *templateSet

func (p templatePool) take(tenants *tenantname.Tenants) (set *templateSet, err error) {
	select {
	case set = <-p:
	default:
		set, err = parseTemplates()
	}
	set.tenants = tenants
	return set, err
}

func (p templatePool) put(set *templateSet) {
	set.tenants = nil
	select {
	case p <- set:
	default:
	}
}

func serveStatic(w http.ResponseWriter, r *http.Request) {
	data, err := fs.ReadFile(assets, r.URL.Path[1:])
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "max-age=300")
	w.Header().Set("ETag", fmt.Sprintf(`"%08x"`, crc32.ChecksumIEEE(data)))
	http.ServeContent(w, r, r.URL.Path, time.Time{}, bytes.NewReader(data))
}
