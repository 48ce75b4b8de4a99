//go:build deploy && linux

package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

type fieldRef struct{ FieldPath string }

type probe struct {
	HTTPGet                                                              struct{ Path, Port string }
	InitialDelaySeconds, PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type volume struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	DownwardAPI           struct {
		Items []struct {
			Path     string
			FieldRef fieldRef
		}
	}
	Secret struct {
		SecretName  string
		DefaultMode os.FileMode
	}
	Projected struct {
		DefaultMode os.FileMode
		Sources     []struct {
			Secret struct {
				Name     string
				Optional bool
				Items    []struct{ Key, Path string }
			}
		}
	}
}

type podSpec struct {
	NodeName, Hostname, Subdomain string
	RestartPolicy                 string
	TerminationGracePeriodSeconds int
	SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
	Volumes                       []volume
	Containers                    []struct {
		Image string
		Args  []string
		Env   []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef fieldRef }
		}
		Ports []struct {
			Name          string
			ContainerPort int
		}
		VolumeMounts                  []struct{ Name, MountPath string }
		ReadinessProbe, LivenessProbe probe
	}
}

type pod struct {
	resource[podSpec]
	ip string
	// terminate is called when the pod is deleted.
	terminate context.CancelFunc
	process   atomic.Pointer[process]
	ready     atomic.Bool
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

func (p *pod) component() string { return p.Metadata.Labels["app.kubernetes.io/component"] }

// address returns the address of a port, given by its name or its number.
func (p *pod) address(name string) string {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == name {
			return fmt.Sprint(p.ip, ":", port.ContainerPort)
		}
	}
	return p.ip + ":" + name
}

// field implements the downward API.
func (p *pod) field(ref fieldRef) string {
	kind, key, _ := strings.Cut(strings.TrimSuffix(ref.FieldPath, "']"), "['")
	return map[string]string{"status.podIP": p.ip, "metadata.labels": p.Metadata.Labels[key], "metadata.annotations": p.Metadata.Annotations[key]}[kind]
}

// probe reports each success with nil, and each failure past the threshold, until ctx is done.
func (p *pod) probe(ctx context.Context, spec probe, report func(error)) {
	client := &http.Client{Timeout: seconds(spec.TimeoutSeconds), Transport: &http.Transport{DisableKeepAlives: true}}
	for failures, wait := 0, spec.InitialDelaySeconds; ; wait = spec.PeriodSeconds {
		select {
		case <-ctx.Done():
			return
		case <-time.After(seconds(wait)):
		}
		_, err := get(client, "http://"+p.address(spec.HTTPGet.Port)+spec.HTTPGet.Path)
		failures++
		if err == nil {
			failures = 0
		}
		if err == nil || failures >= spec.FailureThreshold {
			report(err)
		}
	}
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
