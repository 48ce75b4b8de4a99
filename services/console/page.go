package console

import (
	"bytes"
	"fmt"
	"html/template"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// fields is what a page's template shows.
type fields = map[string]any

// page is a handler's result: a template with its data, a redirect, or a download.
type page struct {
	Template, Title string
	Data            fields
	// Problem is shown on the page, and determines the status.
	Problem error
	// Notice confirms a change, on the page after the redirect.
	Notice string
	// Warning stands below the notice, if the change may not do what was meant.
	Warning string

	redirect string
	// fragment leaves out the frame.
	fragment bool
	fileName string
	file     []byte
}

// done ends a change that returned err.
func (r *request) done(err error, next, format string, args ...any) (*page, error) {
	if err != nil {
		return nil, err
	}
	notice := clip(tenantname.Textf(format, args...).Show(r.tenants), 400)
	return &page{redirect: next, Notice: notice}, nil
}

// doneBut is done with a warning, which may be nil.
func (r *request) doneBut(warning, err error, next, format string, args ...any) (*page, error) {
	p, err := r.done(err, next, format, args...)
	if err == nil {
		p.Warning = r.warning(warning)
	}
	return p, err
}

// warning words an error, which may be nil, for page.Warning.
func (r *request) warning(err error) string {
	if err == nil {
		return ""
	}
	return clip(tenantname.Message(explain(err)).Show(r.tenants), 400)
}

// panel is a part of a page that can fail, or be denied, on its own.
type panel[T any] struct {
	Value T
	Err   error
}

// load fills a panel in the background; it is complete after r.loading.Wait, and when the page is rendered. Each has its own client,
// because a connection answers in order and one slow request would hold up the other panels.
func load[T any](r *request, get func(*kafkaadmin.Admin) (T, error)) *panel[T] {
	p := new(panel[T])
	r.loading.Go(func() {
		defer func() {
			if cause := recover(); cause != nil {
				p.Err = fmt.Errorf("internal error: %v", cause)
			}
		}()
		client, err := r.newClient()
		p.Err = err
		if err == nil {
			defer client.Close()
			p.Value, p.Err = get(kafkaadmin.New(client))
		}
	})
	return p
}

// view is the dot of a template.
type view struct {
	*page
	Section, User, Tenant, Version, Path          string
	Sections                                      []section
	SignedIn, Writable, ShowsRecords, ShowsValues bool
	Body                                          template.HTML

	request *request
}

// Param returns a parameter of the request.
func (v *view) Param(name string) string { return v.request.Form.Get(name) }

// Posted reports whether the page answers a form, and so has no address of its own.
func (v *view) Posted() bool { return v.request.posted() }

// Chosen reports whether a parameter that may be repeated has a value.
func (v *view) Chosen(name, value string) bool { return slices.Contains(v.request.Form[name], value) }

// Field returns a parameter as the value of a form field.
func (v *view) Field(name string) template.HTML { return verbatim(v.Param(name)) }

// Tenants shows the names in a value that prints itself.
func (v *view) Tenants() *tenantname.Tenants { return v.request.tenants }

// With returns the page's URL with other parameters.
func (v *view) With(pairs ...any) string { return v.request.with(pairs...) }

// Query returns the same parameters for a link to another page.
func (v *view) Query(pairs ...any) template.URL {
	return template.URL(v.request.query(pairs...)) //nolint:gosec // It is encoded.
}

func (r *request) with(pairs ...any) string { return r.URL.EscapedPath() + r.query(pairs...) }

func (r *request) query(pairs ...any) string {
	query := r.URL.Query()
	for i := 0; i+1 < len(pairs); i += 2 {
		query.Set(fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]))
	}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	return strings.TrimSuffix("?"+query.Encode(), "?")
}

// respond writes a handler's result. A redirect carries its notice and its warning in cookies, and the page after it shows them.
func (r *request) respond(section string, p *page) {
	header := r.w.Header()
	switch {
	case p.redirect != "":
		if p.Notice != "" {
			_ = r.setCookie(noticeCookie, p.Notice, time.Minute) // The change has succeeded either way.
		}
		if p.Warning != "" {
			_ = r.setCookie(warningCookie, p.Warning, time.Minute)
		}
		http.Redirect(r.w, r.Request, string(r.console.base)+p.redirect, http.StatusSeeOther)
	case p.fileName != "":
		header.Set("Content-Type", "application/octet-stream")
		header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": p.fileName}))
		_, _ = r.w.Write(p.file)
	case p.Problem != nil && r.background():
		text := tenantname.Message(explain(p.Problem)).Show(r.tenants)
		http.Error(r.w, reveal(text), statusOf(p.Problem))
	default:
		if !r.background() && r.readCookie(noticeCookie, &p.Notice) {
			r.clearCookie(noticeCookie)
		}
		if !r.background() && r.readCookie(warningCookie, &p.Warning) {
			r.clearCookie(warningCookie)
		}
		html, err := r.render(section, p)
		if err != nil {
			r.console.deps.Logger.Error("cannot render a console page", "path", r.URL.Path, "error", err)
			http.Error(r.w, "Cannot render this page. The gateway's log has the cause.", http.StatusInternalServerError)
			return
		}
		header.Set("Content-Type", "text/html; charset=utf-8")
		r.w.WriteHeader(statusOf(p.Problem))
		// One pass over the whole page, so that no template can forget it.
		_, _ = fmt.Fprint(r.w, reveal(r.console.base.addTo(html)))
	}
}

// render executes a page's template, and puts the result into a frame: the shell with the navigation, or the door for somebody who is
// not signed in.
func (r *request) render(section string, p *page) (string, error) {
	c := r.console
	templates, err := c.templates.take(r.tenants)
	if err != nil {
		return "", err
	}
	defer c.templates.put(templates)
	v := &view{
		page: p, request: r, Section: section, Sections: r.sections(), Path: r.URL.EscapedPath(), Version: c.deps.Version,
		User: strings.TrimPrefix(tenant.PrefixOfPrincipal(r.principal).CutFromPrincipal(r.principal), "User:"), Tenant: r.tenant,
		SignedIn: r.site.hasLogin(), Writable: !c.readOnly, ShowsRecords: c.records != recordsNone, ShowsValues: c.records == recordsAll,
	}
	var out bytes.Buffer
	if err := templates.ExecuteTemplate(&out, p.Template, v); err != nil || p.fragment {
		return out.String(), err
	}
	frame := "shell"
	switch r.principal {
	case "":
		frame = "door"
	case principal.Anonymous:
		v.User = "Anonymous"
	}
	v.Body = template.HTML(r.addHiddenFields(out.String())) //nolint:gosec // A template has escaped it.
	out.Reset()
	err = templates.ExecuteTemplate(&out, frame, v)
	return out.String(), err
}
