package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/report"
)

// ErrFound is wrapped by the error of a check that ran and found a problem.
var ErrFound = errors.New("found")

// Failure is the error of a command that was understood; any other error is one of usage.
type Failure struct{ error }

// Unwrap returns the cause.
func (f Failure) Unwrap() error { return f.error }

// Failed marks an error, if there is one, as a Failure.
func Failed(err error) error {
	if _, usage := errors.AsType[usageError](err); err == nil || usage {
		return err
	}
	return Failure{err}
}

// usageError is a mistake in the command line that is noticed while the command runs.
type usageError struct{ error }

// Usagef returns the error for a mistake in the command line, which has an exit code of its own.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// AsUsage marks an error, if there is one, as a usageError.
func AsUsage(err error) error {
	if err == nil {
		return nil
	}
	return usageError{err}
}

// explained is an error in the form in which it is shown.
type explained struct {
	cause error
	next  string
}

func (e explained) Unwrap() error { return e.cause }

func (e explained) Error() string {
	const shown = 10
	lines := slices.Compact(strings.Split(e.cause.Error(), "\n"))
	if len(lines) > shown+1 {
		lines = append(lines[:shown], fmt.Sprintf("and %d more", len(lines)-shown))
	}
	if e.next != "" {
		lines = append(lines, strings.Split(e.next, "\n")...)
	}
	return strings.Join(output.Map(lines, browse.Escape), "\n")
}

// nextStep returns advice for an error, if there is any.
func (s *Session) nextStep(err error) string {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(kerr.UnknownTopicOrPartition) && s.Cmd.Name() == "produce":
		return s.SuggestTopic(err) + "Add --create to create it, or see 'chancery topics list'."
	case is(kerr.UnknownTopicOrPartition):
		return s.SuggestTopic(err) + "See 'chancery topics list'."
	case is(kerr.GroupIDNotFound):
		return "See 'chancery groups list'."
	case is(kerr.TransactionalIDNotFound):
		return "See 'chancery transactions list'."
	case is(kerr.TopicAlreadyExists) && s.Cmd.Name() == "apply":
		return "The cluster did not list it. Check that this user has Describe on the topic."
	case is(kerr.TopicAlreadyExists):
		return "Add --if-not-exists to skip topics that exist."
	case is(kerr.ReassignmentInProgress):
		return "Wait for it or cancel it with 'chancery nodes reassignments'."
	case is(kerr.MessageTooLarge):
		return "Raise the topic's max.message.bytes with 'chancery configs set', or compress with -z."
	case is(kerr.InvalidRecord): // The client drops the broker's message.
		return "A topic that validates schemas needs --value-schema or --key-schema, and a compacted one a key: see 'chancery topics describe'."
	case is(kerr.InvalidTimestamp):
		return "See the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms."
	case is(kerr.PolicyViolation) && s.Cmd.Name() == "produce" && !s.DryRun: // The client drops the broker's message.
		return "The topic may be a mirror, or its tenant may be read-only or at a limit: see 'chancery runbook POLICY_VIOLATION'."
	case is(syscall.EPIPE) && s.Cmd.Name() == "consume":
		return "Records that the pipe had taken may be committed unread: use --limit instead of head."
	case is(kerr.DelegationTokenRequestNotAllowed):
		return "Log in with a password, a certificate or OAuth (--command-config, --context), and not with a token."
	case is(kerr.DelegationTokenAuthorizationFailed) && s.Cmd.Name() == "create": // The response has no message.
		return "--owner needs CreateTokens on that user. A user gets no token while a DENY names one of the user's groups."
	case is(kerr.DelegationTokenAuthDisabled):
		return "Tokens are off: the cluster has no delegation.token.secret.key."
	case is(kerr.SecurityDisabled):
		return "ACLs are off: the cluster has no authorizer.class.name."
	case is(kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed):
		return "Log in as another user (--command-config, --context), or ask for the permission, which is granted with 'chancery acls add'."
	case is(kgo.ErrRecordRetries, kerr.NotEnoughReplicas, kerr.LeaderNotAvailable, kerr.CoordinatorNotAvailable, kerr.KafkaStorageError, kerr.PreferredLeaderNotAvailable):
		return "Run 'chancery diagnose' to find out why."
	case is(report.ErrUnsupported) && s.Cmd.Parent().Name() == "balancer":
		return "The cluster has no balancer: that needs Chancery 0.5 or later, on its gateways and controllers."
	case is(report.ErrUnsupported) && (s.Cmd.Parent().Name() == "links" || s.Cmd.Parent().Name() == "mirrors"):
		return "Run this command on the destination, which must be Chancery 0.6 or later."
	case is(report.ErrUnsupported):
		return "Kafka's protocol has no such figures: this command needs a current Chancery."
	case is(context.DeadlineExceeded):
		return fmt.Sprintf("There was no answer within %v, so a change may or may not have been made. Raise --timeout, or run 'chancery diagnose'.", s.Timeout)
	case s.changing && kafkaadmin.Unanswered(err):
		return "The cluster did not answer, so the change may have been made, or may still be. Look before you repeat it, and run 'chancery diagnose'."
	}
	return ""
}

// WithAdvice adds a line to an error, which says what to do next.
func WithAdvice(err error, advice string) error { return explained{err, advice} }
