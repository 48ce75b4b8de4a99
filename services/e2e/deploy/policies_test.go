//go:build deploy && linux

package deploy

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

type labelSelector struct{ MatchLabels map[string]string }

type policyPeer struct{ PodSelector, NamespaceSelector *labelSelector }

type policyRule struct {
	Ports    []portRange
	From, To []policyPeer
}

type portRange struct{ Port, EndPort int }

type policySpec struct {
	PodSelector     labelSelector
	PolicyTypes     []string
	Ingress, Egress []policyRule
}

// endpoint is a pod's labels and those of its namespace, which are nil for the release's own.
type endpoint struct{ pod, namespace map[string]string }

func (e endpoint) matches(p policyPeer) bool {
	if p.PodSelector != nil && !selects(p.PodSelector.MatchLabels, e.pod) {
		return false
	}
	if p.NamespaceSelector == nil {
		return e.namespace == nil
	}
	return selects(p.NamespaceSelector.MatchLabels, e.namespace)
}

// permits evaluates the policies of a pod in one direction, Ingress or Egress.
func permits(policies []resource[policySpec], direction string, own *pod, other endpoint, port int) bool {
	restricted := false
	for _, p := range policies {
		if !slices.Contains(p.Spec.PolicyTypes, direction) || !selects(p.Spec.PodSelector.MatchLabels, own.Metadata.Labels) {
			continue
		}
		restricted = true
		for _, r := range map[string][]policyRule{"Ingress": p.Spec.Ingress, "Egress": p.Spec.Egress}[direction] {
			peers := slices.Concat(r.From, r.To)
			hasPort := func(r portRange) bool { return r.Port <= port && port <= max(r.Port, r.EndPort) }
			if (len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, hasPort)) && (len(peers) == 0 || slices.ContainsFunc(peers, other.matches)) {
				return true
			}
		}
	}
	return !restricted
}

var clientPorts = []string{"kafka", "external", "schemas", "ext-schemas"}

// checkPolicies wants the locked-down policies to permit every connection that is open between pods, and outsiders only their ports.
func checkPolicies(t *testing.T, k *kubelet) {
	policies := list[policySpec](t, k.controlPlane, "/apis/networking.k8s.io/v1", k.namespace, "networkpolicies")
	byPID := map[string]*pod{}
	byIP := map[string]*pod{}
	for _, p := range k.running(nil) {
		byPID[strconv.Itoa(p.process.Load().cmd.Process.Pid)] = p
		byIP[p.ip] = p
		for _, port := range p.Spec.Containers[0].Ports {
			for _, c := range []struct {
				from endpoint
				want bool
			}{
				{endpoint{}, false},
				{endpoint{pod: p.Metadata.Labels, namespace: map[string]string{}}, false},
				{endpoint{namespace: map[string]string{"chancery-client": "true"}}, slices.Contains(clientPorts, port.Name)},
				{endpoint{namespace: map[string]string{"kubernetes.io/metadata.name": "monitoring"}}, port.Name == "admin"},
			} {
				if got := permits(policies, "Ingress", p, c.from, port.ContainerPort); got != c.want {
					t.Errorf("%+v to port %s of %s: permitted %t, want %t", c.from, port.Name, p.Metadata.Name, got, c.want)
				}
			}
		}
		if permits(policies, "Egress", p, endpoint{}, 443) {
			t.Errorf("%s may connect to other pods, want that denied", p.Metadata.Name)
		}
	}
	for _, p := range k.running(map[string]string{"app.kubernetes.io/component": "gateway"}) {
		if sibling := (endpoint{pod: p.Metadata.Labels}); !permits(policies, "Egress", p, sibling, 9092) || !permits(policies, "Ingress", p, sibling, 9092) {
			t.Errorf("%s may not connect to its advertised address, want that permitted", p.Metadata.Name)
		}
		job := maps.Clone(p.Metadata.Labels)
		job["app.kubernetes.io/component"] = "resize"
		if !permits(policies, "Ingress", p, endpoint{pod: job}, 9092) {
			t.Errorf("the Job that empties nodes may not connect to %s, want that permitted", p.Metadata.Name)
		}
	}
	checked := 0
	for _, m := range regexp.MustCompile(`(\S+):(\d+) +users:.*pid=(\d+)`).FindAllStringSubmatch(run(t, "ss", "-tnp"), -1) {
		if from, to := byPID[m[3]], byIP[m[1]]; from != nil && to != nil {
			checked++
			port, _ := strconv.Atoi(m[2])
			if !permits(policies, "Egress", from, endpoint{pod: to.Metadata.Labels}, port) || !permits(policies, "Ingress", to, endpoint{pod: from.Metadata.Labels}, port) {
				t.Errorf("%s is connected to port %d of %s, which the policies deny", from.Metadata.Name, port, to.Metadata.Name)
			}
		}
	}
	if checked < len(byIP) {
		t.Errorf("found %d connections between %d pods, want at least one each", checked, len(byIP))
	}
}
