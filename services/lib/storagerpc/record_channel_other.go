//go:build !linux

package storagerpc

import (
	"context"

	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/transport"
)

func dialRecords(string, *transport.Pool, *mtls.Identity) (*recordChannel, error) {
	return nil, errNoFilePassing
}

func (c *recordChannels) listen(context.Context, string, *mtls.Identity) error {
	return errNoFilePassing
}
