//go:build !linux

package storagerpc

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
)

var errNoFilePassing = errors.New("files are passed between processes on Linux only")

func dialFiles(string, *mtls.Identity, *fdbudget.Budget) (*fileChannel, error) {
	return nil, errNoFilePassing
}

func (c *fileChannels) listenFiles(context.Context, string, *mtls.Identity) error {
	return errNoFilePassing
}
