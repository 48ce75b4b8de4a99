//go:build !linux

package storagerpc

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/lib/fdbudget"
	"chancery.example/chancery.git/services/lib/mtls"
)

var errNoFilePassing = errors.New("files are passed between processes on Linux only")

func dialFiles(string, *mtls.Identity, *fdbudget.Budget) (*fileChannel, error) {
	return nil, errNoFilePassing
}

func (c *fileChannels) listenFiles(context.Context, string, *mtls.Identity) error {
	return errNoFilePassing
}
