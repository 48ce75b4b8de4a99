package console

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// A form makes its change once. Each form gets a random id when it is shown, and a submission is that id with what was entered.
// Two places remember a submission that has changed something, or may have:
//
//   - The gateway that got it, from the moment that it arrives. A repetition there waits for the first one's outcome.
//   - The browser, in a cookie that comes with the answer. That stops a repetition on any gateway, and after a restart.
//
// Neither knows a repetition that reaches another gateway without the first answer having arrived. console.js holds a second click
// back for that reason. Gateways do not ask each other, because a hung one would then delay every repair.
const (
	formIDField = "form-id"

	maxSubmissions       = 4096
	maxCookieSubmissions = 20
	submissionLifetime   = 24 * time.Hour

	sentAlready = "This form had been sent already, so nothing was changed again."
)

// submission is a form that was sent. Its other fields are set before done is closed.
type submission struct {
	done chan struct{}
	// counts is unset if the form has changed nothing, and so may be sent again.
	counts       bool
	next, notice string
	unknown      bool
}

// submissions are the newest ones that this gateway has got.
type submissions struct {
	mu    sync.Mutex
	byKey map[string]*submission
	order []string
}

// begin returns the submission with a key, and whether it is new. The caller must end a new one.
func (s *submissions) begin(key string) (_ *submission, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.byKey[key]; earlier != nil {
		return earlier, false
	}
	if s.byKey == nil {
		s.byKey = map[string]*submission{}
	}
	if len(s.order) == maxSubmissions {
		delete(s.byKey, s.order[0])
		s.order = s.order[1:]
	}
	s.byKey[key] = &submission{done: make(chan struct{})}
	s.order = append(s.order, key)
	return s.byKey[key], true
}

func (s *submissions) end(key string, ended *submission) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !ended.counts && s.byKey[key] == ended {
		delete(s.byKey, key)
		s.order = slices.DeleteFunc(s.order, func(other string) bool { return other == key })
	}
	close(ended.done)
}

// submissionKey is empty for a request that comes from no page. A form that was edited after Back is another submission.
func (r *request) submissionKey() string {
	if r.PostFormValue(formIDField) == "" {
		return ""
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", r.site.kafka.Name(), r.principal, r.URL.RequestURI(), r.PostForm.Encode()))
	return base64.RawURLEncoding.EncodeToString(digest[:12])
}

// once wraps the handler of a route that changes something.
func once(rt route) func(*request) (*page, error) {
	return func(r *request) (*page, error) {
		key := r.submissionKey()
		if key == "" {
			return r.change(rt), nil
		}
		var sent []string
		r.readCookie(sentCookie, &sent)
		if slices.Contains(sent, key) {
			return r.repeated(rt, &submission{})
		}
		s, isNew := r.console.submissions.begin(key)
		for !isNew {
			select {
			case <-s.done:
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
			if s.counts {
				r.rememberSent(sent, key)
				return r.repeated(rt, s)
			}
			s, isNew = r.console.submissions.begin(key)
		}
		defer r.console.submissions.end(key, s)
		p := r.change(rt)
		s.next = p.redirect
		s.notice = p.Notice
		s.unknown = kafkaadmin.Unanswered(p.Problem)
		s.counts = p.Notice != "" || s.unknown
		if s.counts {
			r.rememberSent(sent, key)
		}
		return p, nil
	}
}

func (r *request) rememberSent(sent []string, key string) {
	sent = append(sent, key)
	_ = r.setCookie(sentCookie, sent[max(0, len(sent)-maxCookieSubmissions):], submissionLifetime) // Strings can always be sealed.
}

// change runs a handler to its end even if the browser leaves, as it does with a second click, so that no change stops halfway.
func (r *request) change(rt route) *page {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), requestTimeout)
	defer cancel()
	attached := r.Request
	r.Request = r.WithContext(ctx)
	p, err := rt.handle(r)
	r.loading.Wait()
	r.Request = attached
	if err != nil {
		p = errorPage(err)
	}
	if kafkaadmin.Unanswered(p.Problem) {
		p.Problem = unknownOutcome{p.Problem}
		if err != nil {
			p.Title = "The outcome is unknown"
		}
	}
	return p
}

// repeated answers a submission that was made before.
func (r *request) repeated(rt route, first *submission) (*page, error) {
	warning := sentAlready
	if first.unknown {
		warning += " The cluster did not answer the first time, so look whether the change was made."
	}
	if rt.path == resetRoute && !r.PostForm.Has("undo") {
		return r.repeatedReset(warning)
	}
	if first.notice != "" {
		warning += " The first time: " + first.notice
	}
	if first.next != "" {
		return &page{redirect: first.next, Warning: warning}, nil
	}
	return &page{redirect: sectionPath(rt), Warning: warning}, nil
}

// sectionPath returns the address of the list to which a route belongs.
func sectionPath(rt route) string {
	for _, other := range routes() {
		if rt.section != "" && other.section == rt.section && other.methods == http.MethodGet {
			return other.path
		}
	}
	return "/"
}

// What users write cannot match this, because its angle brackets are escaped.
var postedForm = regexp.MustCompile(`<form [^<>]*method="post"[^<>]*>`)

// addHiddenFields gives each form in a page's content its id and the request's hidden fields, so that no template can forget them.
func (r *request) addHiddenFields(content string) string {
	return postedForm.ReplaceAllStringFunc(content, func(tag string) string {
		hidden := url.Values{formIDField: {rand.Text()}}
		maps.Copy(hidden, r.hidden)
		var out strings.Builder
		out.WriteString(tag)
		for _, name := range slices.Sorted(maps.Keys(hidden)) {
			fmt.Fprintf(&out, `<input type="hidden" name="%s" value="%s">`, name, html.EscapeString(hidden.Get(name)))
		}
		return out.String()
	})
}
