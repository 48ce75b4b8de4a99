// Package readiness gives codes to those states on a process's /readyz by which commands decide. The page's text is for people.
package readiness

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// Code is an error that says nothing but the state. Mark attaches it to one that people can read.
type Code string

const (
	// Candidate is a controller that waits to be added to the quorum.
	Candidate Code = "candidate"
	// FormerVoter is a controller that was a voter, has lost its log, and waits to replace itself.
	FormerVoter Code = "former-voter"
	// LacksStore is a tiering instance that cannot use the object store. It is ready all the same.
	LacksStore Code = "lacks-store"
	// AwaitsStore is a tiering instance that does not know yet whether it can.
	AwaitsStore Code = "awaits-store"
)

// Joined is the status that a storage node gives systemd if a gateway runs in its process. Unlike a page, it is there while either cannot start.
const Joined = "The gateway runs in this process too."

// header has the codes, separated by commas, or noCodes. That tells a process without any from one that does not know the header.
const header, noCodes = "Chancery-Readiness", "none"

func codes() []Code { return []Code{Candidate, FormerVoter, LacksStore, AwaitsStore} }

func (c Code) Error() string { return string(c) }

type marked struct {
	error
	code Code
}

func (m marked) Unwrap() []error { return []error{m.error, m.code} }

// Mark returns an error with the same text, for which errors.Is finds the code.
func (c Code) Mark(err error) error { return marked{err, c} }

// Write puts the codes of a process's problems into its response.
func Write(h http.Header, problems error) {
	found := lists.Pick(codes(), func(c Code) (string, bool) { return string(c), errors.Is(problems, c) })
	h.Set(header, cmp.Or(strings.Join(found, ","), noCodes))
}

// Read returns the codes of a response to /readyz.
func Read(h http.Header, page string) []Code {
	if h.Get(header) == "" {
		return fromPage(page)
	}
	written := strings.Split(h.Get(header), ",")
	return lists.Filter(codes(), func(c Code) bool { return slices.Contains(written, string(c)) })
}

// fromPage reads the words of release 1.1, which sends no header. It goes when that is no longer the last release.
func fromPage(page string) (found []Code) {
	switch {
	case strings.Contains(page, "controllerd join --replace"):
		found = append(found, FormerVoter)
	case strings.Contains(page, "controllerd join"):
		found = append(found, Candidate)
	}
	if strings.Contains(page, "the object store") {
		found = append(found, LacksStore)
	}
	return found
}
