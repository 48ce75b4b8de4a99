//go:build deploy && linux

package deploy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	apiServer    = "https://127.0.0.1:6443"
	serviceRange = "10.96.0.0/16"
)

type object = map[string]any

// controlPlane is a real etcd, API server, scheduler and controller manager. kubectl and helm find it through KUBECONFIG.
type controlPlane struct {
	client *http.Client
	token  string
}

func startControlPlane(t *testing.T) *controlPlane {
	dir := t.TempDir()
	ca := newCertificate(t, nil, certificateSpec{CommonName: "kubernetes", IsCA: true})
	server := newCertificate(t, ca, certificateSpec{CommonName: "api", DNSNames: []string{"localhost"}, Usages: []string{"server auth"}})
	c := &controlPlane{token: rand.Text(), client: &http.Client{Transport: &http.Transport{
		TLSClientConfig: trusting(ca.pem, "localhost"), ForceAttemptHTTP2: true,
	}}}
	for name, text := range map[string]string{
		"ca.pem": ca.pem, "server.pem": server.keystore, "tokens": c.token + ",admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: %q, certificate-authority: ca.pem, tls-server-name: localhost}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
`, apiServer, c.token),
	} {
		check(t, writeFile(dir+"/"+name, text, 0o600))
	}
	t.Setenv("KUBECONFIG", dir+"/kubeconfig")
	t.Setenv("KUBECACHEDIR", dir+"/cache")
	launch := func(name string, args ...string) {
		cmd := exec.Command(name, args...)
		cmd.Dir = dir
		start(t, name, cmd)
	}
	launch("etcd", "--unsafe-no-fsync")
	launch("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--advertise-address=127.0.0.1", "--kubelet-preferred-address-types=InternalIP",
		"--tls-cert-file=server.pem", "--tls-private-key-file=server.pem", "--token-auth-file=tokens", "--authorization-mode=RBAC",
		"--service-account-key-file=server.pem", "--service-account-signing-key-file=server.pem", "--service-account-issuer=https://localhost",
		"--service-cluster-ip-range="+serviceRange, "--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false",
		"--disable-admission-plugins=TaintNodesByCondition", "--feature-gates=PodTopologyLabelsAdmission=true")
	wait.Until(t, "the API server", func() error { return c.call("GET", "/readyz", nil, nil) })
	launch("kube-scheduler", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
	launch("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
		"--controllers=serviceaccount,job,endpointslice,deployment,replicaset,statefulset,disruption,horizontalpodautoscaling,garbagecollector,persistentvolume-binder,pvc-protection,ephemeral-volume",
		"--flex-volume-plugin-dir=plugins", "--pvclaimbinder-sync-period=2s",
		"--horizontal-pod-autoscaler-sync-period=3s", "--horizontal-pod-autoscaler-cpu-initialization-period=5s")
	return c
}

func (c *controlPlane) request(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var body bytes.Buffer
	if in != nil {
		json.NewEncoder(&body).Encode(in)
	}
	req, err := http.NewRequestWithContext(ctx, method, apiServer+path, &body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return resp.Body, nil
}

func (c *controlPlane) call(method, path string, in, out any) error {
	body, err := c.request(context.Background(), method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	if out == nil {
		_, err := io.Copy(io.Discard, body)
		return err
	}
	return json.NewDecoder(body).Decode(out)
}

// watch calls handle with each event of a collection until the test ends.
func watch[T any](t *testing.T, c *controlPlane, path string, handle func(event string, item T)) {
	body, err := c.request(t.Context(), "GET", path+"?watch=true&resourceVersion=0&timeoutSeconds=7200", nil)
	check(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		defer body.Close()
		for events := json.NewDecoder(body); ; {
			var e struct {
				Type   string
				Object T
			}
			if err := events.Decode(&e); err != nil {
				if t.Context().Err() == nil {
					t.Errorf("watch %s: %v", path, err)
				}
				return
			}
			handle(e.Type, e.Object)
		}
	})
}

type metadata struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels, Annotations                     map[string]string
}

// resource is an object with the part of its spec that a test reads.
type resource[Spec any] struct {
	Metadata metadata
	Spec     Spec
}

// list returns a namespace's objects of one kind. The group is a path such as /api/v1.
func list[Spec any](t *testing.T, c *controlPlane, group, namespace, kind string) []resource[Spec] {
	t.Helper()
	var all struct{ Items []resource[Spec] }
	check(t, c.call("GET", group+"/namespaces/"+namespace+"/"+kind, nil, &all))
	return all.Items
}

func (c *controlPlane) secret(namespace, name, key string) (string, error) {
	var s struct{ Data map[string][]byte }
	err := c.call("GET", "/api/v1/namespaces/"+namespace+"/secrets/"+name, nil, &s)
	return string(s.Data[key]), cmp.Or(err, expect(s.Data[key] != nil, "the Secret %s has no key %s", name, key))
}

func selects(selector, labels map[string]string) bool {
	for key, value := range selector {
		if labels[key] != value {
			return false
		}
	}
	return true
}
