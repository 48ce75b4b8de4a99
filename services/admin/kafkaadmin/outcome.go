package kafkaadmin

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Unanswered reports whether an error is neither a yes nor a no: a change that ends with it may have been made, or may still be.
func Unanswered(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); err == nil || ok && failed.Op == "dial" {
		return false
	}
	causes := []error{
		context.DeadlineExceeded, os.ErrDeadlineExceeded, net.ErrClosed, io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET,
		kgo.ErrRecordTimeout, kerr.RequestTimedOut, kerr.NetworkException, kerr.NotEnoughReplicasAfterAppend,
	}
	return errcode.Of(err) == errcode.RequestTimedOut || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
