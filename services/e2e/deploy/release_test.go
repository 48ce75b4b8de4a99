//go:build deploy && linux

package deploy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

const chart = repository + "/deploy/helm/chancery"

// release is an installation of the chart, named chancery, in a namespace of its own.
type release struct{ *kubelet }

func newRelease(t *testing.T, c *controlPlane, namespace string, images map[string]image) release {
	useNamespace(t, c, namespace)
	return release{startKubelet(t, c, namespace, images)}
}

// useNamespace creates a namespace that admits only restricted pods, and makes it the default of kubectl and helm.
func useNamespace(t *testing.T, c *controlPlane, namespace string) {
	check(t, c.call("POST", "/api/v1/namespaces", object{"metadata": object{
		"name": namespace, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"},
	}}, nil))
	run(t, "kubectl", "config", "set-context", "--current", "--namespace", namespace)
}

func values(name string) string { return "--values=" + chart + "/values-" + name + ".yaml" }

// setting is helm's flag for a key of a config section.
func setting(section, key string, value any) string {
	return fmt.Sprintf("--set=%s.%s=%v", section, strings.ReplaceAll(key, ".", `\.`), value)
}

// install adapts the chart to the simulation: pods share one interface, and Go caches /etc/hosts for 5 s.
func (r release) install(flags ...string) {
	r.t.Helper()
	run(r.t, "helm", append([]string{
		"install", "chancery", chart, "--set=network.bindToPodIP=true,controller.readyDelaySeconds=7", withBrokerPorts,
		setting("gateway.config", "shutdown.delay.ms", 4000),
	}, flags...)...)
}

func (r release) upgrade(flags ...string) error {
	_, err := output(exec.Command("helm", append([]string{"upgrade", "chancery", chart, "--reuse-values"}, flags...)...))
	return err
}

// awaitRollout waits until exactly the wanted pods run, and are up to date and ready.
func (r release) awaitRollout() {
	r.t.Helper()
	wait.Until(r.t, "the rollout", func() (err error) {
		if r.t.Failed() {
			r.t.FailNow()
		}
		total := 0
		for _, kind := range []string{"statefulsets", "deployments"} {
			var all struct {
				Items []struct {
					Metadata struct {
						Name       string
						Generation int
					}
					Spec   struct{ Replicas int }
					Status struct{ ObservedGeneration, UpdatedReplicas, ReadyReplicas int }
				}
			}
			check(r.t, r.call("GET", "/apis/apps/v1/namespaces/"+r.namespace+"/"+kind, nil, &all))
			for _, w := range all.Items {
				s := w.Status
				want := w.Spec.Replicas
				total += want
				err = errors.Join(err, expect(s.ObservedGeneration == w.Metadata.Generation && s.UpdatedReplicas == want && s.ReadyReplicas == want, "%+v", w))
			}
		}
		pods := r.running(nil)
		for _, p := range pods {
			err = errors.Join(err, expect(p.ready.Load(), "%s is not ready", p.Metadata.Name))
		}
		return errors.Join(err, expect(len(pods) == total, "%d pods run, want %d", len(pods), total))
	})
}

// replaceAll makes a change under load, and wants it to replace every pod.
func (r release) replaceAll(clients []kgo.Opt, change func()) {
	r.t.Helper()
	before := r.running(nil)
	underLoad(r.t, clients, func() {
		change()
		r.awaitRollout()
	})
	for _, p := range before {
		if p.process.Load() != nil {
			r.t.Errorf("%s still runs, want it replaced", p.Metadata.Name)
		}
	}
}

func (r release) podsOf(component string) []*pod {
	return r.running(map[string]string{"app.kubernetes.io/component": component})
}

type serviceSpec struct {
	Selector map[string]string
	Ports    []struct {
		Port       int
		TargetPort any
	}
}

// dialer stands in for DNS and kube-proxy: a Service's name leads to a random ready pod, and no other address leads anywhere.
// Clients report a Service without a ready pod. They retry a port that it has lost, as they would a broker that has left.
func (r release) dialer(config *tls.Config) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		var services struct{ Items []resource[serviceSpec] }
		if err := r.call("GET", "/api/v1/namespaces/"+r.namespace+"/services", nil, &services); err != nil {
			return nil, err
		}
		var targets []string
		published := false
		for _, s := range services.Items {
			for _, port := range s.Spec.Ports {
				if address != fmt.Sprintf("%s.%s.svc.cluster.local:%d", s.Metadata.Name, r.namespace, port.Port) {
					continue
				}
				published = true
				for _, p := range r.running(s.Spec.Selector) {
					if p.ready.Load() {
						targets = append(targets, p.address(fmt.Sprint(port.TargetPort)))
					}
				}
			}
		}
		if !published {
			return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("no Service has %s: %w", address, os.ErrDeadlineExceeded)}
		}
		if len(targets) == 0 {
			return nil, fmt.Errorf("no ready pod serves %s", address)
		}
		target := targets[rand.N(len(targets))]
		if config != nil {
			return (&tls.Dialer{Config: config}).DialContext(ctx, network, target)
		}
		return new(net.Dialer).DialContext(ctx, network, target)
	}
}

func (r release) clients(config *tls.Config, options ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{kgo.SeedBrokers(r.host() + ":9092"), kgo.Dialer(r.dialer(config))}, options...)
}

// exec runs a command in a gateway's container, where the Service's name resolves to that gateway.
func (r release) exec(args ...string) string {
	r.t.Helper()
	p := r.podsOf("gateway")[0]
	c, err := r.prepare(p)
	check(r.t, err)
	check(r.t, r.resolveService(c, p))
	c.Env = append(c.Env, "CHANCERY_BOOTSTRAP_SERVER="+r.host()+":9092")
	return c.run(r.t, args...)
}
