//go:build !linux

package testkit

import (
	"errors"
	"net"
)

func inodeOf(_, _ net.Addr) (string, error) { return "", errors.ErrUnsupported }
