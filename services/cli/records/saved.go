package records

import (
	"context"
	"io"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// SavedSender sends records that were saved as lines of JSON, with the checks of 'chancery produce'.
type SavedSender struct {
	replayed    replayFlags
	compression string
}

// Flags declares those that decide on the records' partitions, timestamps and compression.
func (r *SavedSender) Flags(f *pflag.FlagSet) {
	r.replayed.add(f)
	r.compression = "zstd" // A record may have been within max.message.bytes only because its producer had compressed it.
	flags.Compression(f, &r.compression)
}

// Send returns when the cluster has acknowledged all lines.
func (r *SavedSender) Send(ctx context.Context, s *session.Session, topic string, lines io.Reader) error {
	p := produceFlags{
		recordReader: recordReader{replayFlags: r.replayed, input: output.FormatJSON, partition: browse.AnyPartition, topic: topic},
		acks:         "all", compression: r.compression, saved: lines,
	}
	return p.send(ctx, s, kafkaadmin.Selection{Topic: topic}, nil)
}
