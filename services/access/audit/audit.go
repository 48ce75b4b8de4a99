// Package audit writes the audit log: who was refused, and who has changed what.
//
// It knows which of Kafka's requests are changes, and which of their fields may be logged. It must never log a secret, let a user's
// text decide a key or the length of a line, or influence a request.
package audit

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	// MaxFailures bounds the lines about denials, and those about failed changes, that one request can cause.
	MaxFailures   = 1000
	maxValueBytes = 1024
)

// The results that are no error codes. Unknown means that the change may have been made.
const (
	OK      = "OK"
	Unknown = "UNKNOWN"
)

// Hidden stands in the place of a secret.
const Hidden = "[hidden]"

// Client is the sender of a request.
type Client struct {
	// Principal is like "User:alice", Host like "/127.0.0.1".
	Principal, Host string
	ID, Listener    string
	// Tenant is the name of its tenant. Via says how a change came about that the client did not send itself.
	Tenant, Via string
}

// Log is a process's audit log. A nil *Log writes nothing.
type Log struct{ handler slog.Handler }

// New returns nil if authorizer.audit is none.
func New(node *configdef.Node, logger *slog.Logger) *Log {
	if configdef.AuthorizerAudit.Of(node) == "none" {
		return nil
	}
	return &Log{logger.With("logger", "audit").Handler()}
}

// Write logs a line about a client's request to an API.
func (l *Log) Write(message string, c Client, api string, more ...slog.Attr) {
	if l == nil {
		return
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, message, 0)
	line.AddAttrs(Text("principal", c.Principal), Text("host", strings.TrimPrefix(c.Host, "/")), Text("api", api))
	line.AddAttrs(more...)
	line.AddAttrs(Text("client_id", c.ID), Text("listener", c.Listener))
	if c.Tenant != "" {
		line.AddAttrs(Text("tenant", c.Tenant))
	}
	if c.Via != "" {
		line.AddAttrs(Text("via", c.Via))
	}
	// Calling the handler directly bypasses log.level: authorizer.audit alone decides what is audited. As with any log line,
	// there is nowhere to report a failed write.
	_ = l.handler.Handle(context.Background(), line)
}

// Change logs one change with its result.
func (l *Log) Change(c Client, api, result string, what ...slog.Attr) {
	l.Write("change", c, api, slog.GroupAttrs("what", what...), Text("result", result))
}

// Denial logs a refusal that no ACL has decided.
func (l *Log) Denial(c Client, api, reason string, more ...slog.Attr) {
	l.Write("access denied", c, api, append(more, Text("reason", reason))...)
}

// Status returns the result for an HTTP status.
func Status(status int) string {
	if status/100 == 2 {
		return OK
	}
	return "HTTP_" + strconv.Itoa(status)
}

// Text returns a field of bounded length. The log's handler quotes it.
func Text(key, value string) slog.Attr {
	if len(value) > maxValueBytes {
		value = value[:maxValueBytes] + "..."
	}
	return slog.String(key, value)
}
