package memlog_test

import (
	"testing"

	"chancery.example/chancery.git/controllerd/internal/memlog"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/metalog/metalogtest"
)

func TestConformance(t *testing.T) {
	metalogtest.Run(t, func(*testing.T) (one, two metalog.Log) {
		s := memlog.NewStore()
		return s.Node(1), s.Node(2)
	})
}
