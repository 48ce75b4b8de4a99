package registry

// Routes returns the method and the path of each route.
func Routes() (all [][2]string) {
	for _, rt := range routes {
		all = append(all, [2]string{rt.method, "/" + rt.path})
	}
	return all
}
