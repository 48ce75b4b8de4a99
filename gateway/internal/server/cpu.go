package server

import (
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// divideCPU runs until the server has stopped.
func (s *Server) divideCPU() {
	last := processload.Read()
	s.deps.CPU.Run(s.ctx, func() fairqueue.Use {
		reading := processload.Read()
		use := reading.Since(last)
		last = reading
		return fairqueue.Use{UsedCores: use.UsedCores, LimitCores: use.LimitCores}
	})
}
