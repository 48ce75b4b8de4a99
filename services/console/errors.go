package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// refusal is an error of the console's own, worded for the page.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

func badInput(format string, args ...any) error {
	return refuse(http.StatusBadRequest, format, args...)
}

// unknownOutcome is the error of a change to which the cluster has said neither yes nor no.
type unknownOutcome struct{ error }

func (u unknownOutcome) Unwrap() error { return u.error }

func codeOf(err error) errcode.Code {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return errcode.Code(e.Code)
	}
	return errcode.Of(err)
}

// deniedOn returns the kind of resource on which the user lacks a right; empty for other errors.
func deniedOn(err error) string {
	return map[errcode.Code]string{
		errcode.ClusterAuthorizationFailed: "cluster", errcode.TopicAuthorizationFailed: "topic",
		errcode.GroupAuthorizationFailed: "group", errcode.TransactionalIdAuthorizationFailed: "transactional id",
	}[codeOf(err)]
}

func statusOf(err error) int {
	if _, ok := errors.AsType[unknownOutcome](err); ok {
		return http.StatusGatewayTimeout
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	if r, ok := errors.AsType[*browse.RefusalError](err); ok {
		return registryStatus(r)
	}
	switch code := codeOf(err); {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	case deniedOn(err) != "":
		return http.StatusForbidden
	case code == errcode.UnknownTopicOrPartition, code == errcode.GroupIdNotFound, code == errcode.TransactionalIdNotFound, code == errcode.ResourceNotFound:
		return http.StatusNotFound
	case kerr.IsRetriable(kerr.ErrorForCode(int16(code))):
		return http.StatusServiceUnavailable
	}
	return http.StatusUnprocessableEntity
}

// registryStatus tells an outage from a bug in the console: a registry answers 500 while its topic cannot be read.
func registryStatus(r *browse.RefusalError) int {
	if r.Status == http.StatusInternalServerError {
		return http.StatusServiceUnavailable
	}
	return r.Status
}

// explain words an error for the page.
func explain(err error) string {
	if u, ok := errors.AsType[unknownOutcome](err); ok {
		return "The cluster did not answer, so the change may have been made, or may still be. Look before you send it again, and see Health. " +
			"The cause: " + clip(u.Error(), 2000)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "The cluster did not answer in time. A node may be down, or a quota may be throttling you; see Health."
	case deniedOn(err) != "":
		return fmt.Sprintf("You do not have the required permission on the %s.", deniedOn(err))
	}
	return capitalize(clip(err.Error(), 2000))
}

// capitalize leaves a text that begins with a name, such as orders:0 or retention.ms, as it is.
func capitalize(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if strings.ContainsAny(strings.TrimRight(word, ".:"), "._:=/") {
		return text
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

func errorPage(err error) *page {
	look := map[int][2]string{http.StatusForbidden: {"Not allowed", "access"}, http.StatusNotFound: {"Not found", "search"}}[statusOf(err)]
	return &page{Template: "error", Title: cmp.Or(look[0], "The request failed"), Problem: err, Data: fields{"Icon": cmp.Or(look[1], "warning"), "Outage": statusOf(err) > http.StatusInternalServerError}}
}
