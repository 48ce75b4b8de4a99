//go:build deploy && linux

package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// kubelet runs the pods of one namespace, for all nodes. Each pod is a container with a new local address. It is stricter than
// a real one: a container that exits by itself, fails its liveness probe or outlasts its grace period fails the test.
type kubelet struct {
	*controlPlane
	t              *testing.T
	namespace, dir string
	images         map[string]image

	mu   sync.Mutex
	pods map[string]*pod // by UID, including those that have ended
}

// podPrefix begins the pods' addresses, which exist only on the loopback device of the tests' own network namespace. Kubernetes keeps
// addresses of 127.0.0.0/8 out of a Service's endpoints.
const podPrefix = "10.77"

// addNodes creates nine nodes in three zones, and their pods' network.
func addNodes(t *testing.T, c *controlPlane) {
	run(t, "ip", "address", "replace", podPrefix+".255.254/16", "dev", "lo")
	for i := range 9 {
		name := fmt.Sprint("node-", i)
		check(t, c.call("POST", "/api/v1/nodes", object{
			"metadata": object{"name": name, "labels": object{"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": fmt.Sprint("zone-", i%3)}},
			"status":   object{"capacity": object{"cpu": "16", "memory": "64Gi", "ephemeral-storage": "200Gi", "pods": "110"}},
		}, nil))
	}
}

func startKubelet(t *testing.T, c *controlPlane, namespace string, images map[string]image) *kubelet {
	k := &kubelet{controlPlane: c, t: t, namespace: namespace, dir: t.TempDir(), images: images, pods: map[string]*pod{}}
	logs := t.ArtifactDir()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	watch(t, c, "/api/v1/namespaces/"+namespace+"/persistentvolumeclaims", k.provision)
	watch(t, c, "/api/v1/namespaces/"+namespace+"/pods", func(_ string, r resource[podSpec]) {
		if r.Spec.NodeName == "" {
			return
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		p := k.pods[r.Metadata.UID]
		if p == nil {
			ctx, cancel := context.WithCancel(t.Context())
			p = &pod{resource: r, ip: fmt.Sprintf("%s.%d.%d", podPrefix, len(k.pods)/250, 1+len(k.pods)%250), terminate: cancel}
			k.pods[r.Metadata.UID] = p
			run := map[string]func(context.Context, *pod, string) error{"Always": k.runPod, "Never": k.runJob}[r.Spec.RestartPolicy]
			running.Go(func() { k.report(p.Metadata.Name, run(ctx, p, logs)) })
		}
		if r.Metadata.DeletionTimestamp != "" {
			p.terminate()
		}
	})
	return k
}

func (k *kubelet) report(what string, err error) {
	if err != nil {
		k.t.Errorf("%s: %v", what, err)
	}
}

// provision keeps a volume for each claim.
func (k *kubelet) provision(event string, claim resource[struct{}]) {
	switch m := claim.Metadata; event {
	case "DELETED":
		k.report(m.Name, os.RemoveAll(k.dir+"/"+m.Name))
	case "ADDED":
		k.report(m.Name, k.call("POST", "/api/v1/persistentvolumes", object{"metadata": object{"name": m.UID}, "spec": object{
			"capacity": object{"storage": "1Ti"}, "accessModes": []string{"ReadWriteOnce"}, "hostPath": object{"path": k.dir + "/" + m.Name},
			"claimRef": object{"namespace": m.Namespace, "name": m.Name, "uid": m.UID},
		}}, nil))
	}
}

// running returns the pods that have a process and match a selector.
func (k *kubelet) running(selector map[string]string) []*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(k.pods)), func(p *pod) bool {
		return p.process.Load() == nil || !selects(selector, p.Metadata.Labels)
	})
}

// setProcess records that a pod runs, or no longer does, and publishes the names of StatefulSets' pods.
func (k *kubelet) setProcess(changed *pod, process *process) {
	k.mu.Lock()
	defer k.mu.Unlock()
	changed.process.Store(process)
	var hosts string
	for _, p := range k.pods {
		if p.Spec.Subdomain != "" && p.process.Load() != nil {
			hosts += fmt.Sprintf("%s %s.%s.%s.svc.cluster.local\n", p.ip, p.Spec.Hostname, p.Spec.Subdomain, k.namespace)
		}
	}
	for _, i := range k.images {
		k.report("hosts", setHosts(i.Root, hosts))
	}
}

func (k *kubelet) runPod(ctx context.Context, p *pod, logs string) error {
	c, err := k.prepare(p)
	for ; err != nil; c, err = k.prepare(p) { // A Secret may not exist yet.
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Second):
		}
	}
	process, err := spawn(c.command(), filepath.Join(logs, p.Metadata.Name+"-"+p.ip+".log"))
	if err != nil {
		return err
	}
	k.setProcess(p, process)
	k.setStatus(p, false)
	var probes sync.WaitGroup
	probes.Go(func() {
		p.probe(ctx, p.Spec.Containers[0].LivenessProbe, func(err error) { k.report("liveness of "+p.Metadata.Name, err) })
	})
	probes.Go(func() {
		p.probe(ctx, p.Spec.Containers[0].ReadinessProbe, func(err error) {
			if ready := err == nil; ready != p.ready.Load() {
				k.setStatus(p, ready)
			}
		})
	})
	select {
	case <-ctx.Done():
	case <-process.exited:
		p.terminate()
		err = fmt.Errorf("exited unexpectedly: %s; %s", process.cmd.ProcessState, process.tail())
	}
	probes.Wait()
	k.setStatus(p, false)
	if err != nil || k.t.Context().Err() != nil {
		process.kill()
		return err
	}
	err = process.stop(seconds(p.Spec.TerminationGracePeriodSeconds))
	k.setProcess(p, nil)
	return errors.Join(err, k.call("DELETE", p.path()+"?gracePeriodSeconds=0", nil, nil))
}

func (k *kubelet) setStatus(p *pod, ready bool) {
	p.ready.Store(ready)
	now := time.Now().Format(time.RFC3339)
	k.report(p.Metadata.Name, k.call("PATCH", p.path()+"/status", object{"status": object{
		"phase": "Running", "podIP": p.ip, "startTime": now,
		"conditions": []object{{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ready], "lastTransitionTime": now}},
	}}, nil))
}

// prepare fills a pod's volumes and returns its container.
func (k *kubelet) prepare(p *pod) (container, error) {
	spec := p.Spec.Containers[0]
	security := p.Spec.SecurityContext
	i, ok := k.images[spec.Image]
	err := expect(ok, "there is no image %s", spec.Image)
	c := i.container
	c.Args = append(c.Args, spec.Args...)
	c.Mounts = map[string]string{}
	c.UID = security.RunAsUser
	c.GID = security.RunAsGroup
	c.Groups = []int{security.FSGroup}
	for _, e := range spec.Env {
		c.Env = append(c.Env, e.Name+"="+e.Value+p.field(e.ValueFrom.FieldRef))
	}
	dirs := map[string]string{}
	for _, v := range p.Spec.Volumes {
		dir := filepath.Join(k.dir, cmp.Or(v.PersistentVolumeClaim.ClaimName, p.Metadata.UID+"-"+v.Name))
		dirs[v.Name] = dir
		err = errors.Join(err, os.MkdirAll(dir+"/lost+found", 0o700), os.Chown(dir, 0, security.FSGroup), os.Chmod(dir, 0o770|os.ModeSetgid))
		for _, item := range v.DownwardAPI.Items {
			err = errors.Join(err, writeFile(dir+"/"+item.Path, p.field(item.FieldRef), 0o644))
		}
		if name := v.Secret.SecretName; name != "" {
			var secret struct{ Data map[string][]byte }
			err = errors.Join(err, k.call("GET", "/api/v1/namespaces/"+k.namespace+"/secrets/"+name, nil, &secret))
			for key, value := range secret.Data {
				err = errors.Join(err, writeFile(dir+"/"+key, string(value), v.Secret.DefaultMode))
			}
		}
		for _, source := range v.Projected.Sources {
			for _, item := range source.Secret.Items {
				value, missing := k.secret(k.namespace, source.Secret.Name, item.Key)
				if missing != nil && source.Secret.Optional {
					continue
				}
				err = errors.Join(err, missing, writeFile(dir+"/"+item.Path, value, v.Projected.DefaultMode))
			}
		}
	}
	for _, m := range spec.VolumeMounts {
		c.Mounts[m.MountPath] = dirs[m.Name]
	}
	return c, err
}
