package mirror

// MinISRConfig is set when a copy is created, and does not follow the source afterwards: it must suit the copy's own replicas.
const MinISRConfig = "min.insync.replicas"

// MinISR returns the MinISRConfig for a copy of a topic. A copy with fewer replicas than its source keeps one to spare, so that it
// takes writes while a node restarts.
func MinISR(sourceMinISR, sourceReplicas, replicas int) int {
	if replicas < sourceReplicas {
		return min(sourceMinISR, replicas-1)
	}
	return min(sourceMinISR, replicas)
}
