//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// serveMetrics stands in for metrics-server: it reports the CPU that the pods' processes really use.
func serveMetrics(t *testing.T, k *kubelet) {
	const groupVersion, window = "metrics.k8s.io/v1beta1", 3 * time.Second
	mux := http.NewServeMux()
	mux.HandleFunc("/apis/"+groupVersion, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(object{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": groupVersion, "resources": []object{
			{"name": "pods", "namespaced": true, "kind": "PodMetrics", "verbs": []string{"list"}},
		}})
	})
	mux.HandleFunc("/apis/"+groupVersion+"/namespaces/"+k.namespace+"/pods", func(w http.ResponseWriter, r *http.Request) {
		selector := map[string]string{}
		before := map[*pod]time.Duration{}
		for term := range strings.SplitSeq(r.FormValue("labelSelector"), ",") {
			key, value, _ := strings.Cut(term, "=")
			selector[key] = value
		}
		for _, p := range k.running(selector) {
			before[p] = cpuTime(p)
		}
		now := <-time.After(window)
		var items []object
		for p, used := range before {
			usage := object{"cpu": fmt.Sprintf("%dm", max(0, cpuTime(p)-used)*1000/window)}
			items = append(items, object{
				"metadata": object{"name": p.Metadata.Name, "namespace": k.namespace}, "timestamp": now.Format(time.RFC3339),
				"window": window.String(), "containers": []object{{"name": "chancery", "usage": usage}},
			})
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(object{"kind": "PodMetricsList", "apiVersion": groupVersion, "items": items})
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	// With an ExternalName the API server dials localhost instead of a service IP.
	check(t, k.call("POST", "/api/v1/namespaces/kube-system/services", object{
		"metadata": object{"name": "metrics"}, "spec": object{"type": "ExternalName", "externalName": "localhost"},
	}, nil))
	const apiServices, name = "/apis/apiregistration.k8s.io/v1/apiservices", "v1beta1.metrics.k8s.io"
	check(t, k.call("POST", apiServices, object{"metadata": object{"name": name}, "spec": object{
		"group": "metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100, "insecureSkipTLSVerify": true,
		"service": object{"namespace": "kube-system", "name": "metrics", "port": server.Listener.Addr().(*net.TCPAddr).Port},
	}}, nil))
	t.Cleanup(func() { check(t, k.call("DELETE", apiServices+"/"+name, nil, nil)) })
}

// cpuTime is 0 for a pod that has ended.
func cpuTime(p *pod) time.Duration {
	var used unix.Timespec
	if process := p.process.Load(); process != nil {
		unix.ClockGettime(int32(^process.cmd.Process.Pid<<3|2), &used) // The id that clock_getcpuclockid(3) returns.
	}
	return time.Duration(used.Nano())
}
