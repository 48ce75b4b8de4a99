package nodes

import (
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

func poolFlag(f *pflag.FlagSet, usage string) *nodepool.Name {
	pool := new(nodepool.Name)
	f.Func("pool", usage+" instead of default", func(text string) (err error) {
		*pool, err = nodepool.Parse(text)
		return err
	})
	return pool
}
