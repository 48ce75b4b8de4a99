package server

import (
	"chancery.example/chancery.git/gateway/internal/turns"
	"chancery.example/chancery.git/services/lib/processload"
)

// divideCPU runs until the server has stopped.
func (s *Server) divideCPU() {
	last := processload.Read()
	s.deps.CPU.Run(s.ctx, func() turns.Use {
		reading := processload.Read()
		use := reading.Since(last)
		last = reading
		return turns.Use{UsedCores: use.UsedCores, LimitCores: use.LimitCores}
	})
}
