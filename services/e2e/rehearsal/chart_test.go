package rehearsal

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
)

const chartPath = "deploy/helm/chancery"

// workload is what the chart says about one service.
type workload struct {
	binary     string
	replicas   int
	stateful   bool
	properties string
	readyPath  string
	// tempDir is the value of TMPDIR, if any.
	tempDir string
}

// release has the workloads by the names of their services' commands.
type release map[string]workload

// manifest is the part of a StatefulSet or a Deployment that a workload needs.
type manifest struct {
	Kind string
	Spec struct {
		Replicas int
		Template struct {
			Metadata struct{ Annotations map[string]string }
			Spec     struct {
				Containers []struct {
					Args  []string
					Env   []variable
					Probe struct {
						Get struct{ Path string } `yaml:"httpGet"`
					} `yaml:"readinessProbe"`
				}
			}
		}
	}
}

type variable struct{ Name, Value string }

// currentRelease has a port for each broker, as the manual's commands set.
func currentRelease(t testing.TB, helmArgs ...string) release {
	helmArgs = append(helmArgs, "--set", "gateway.brokerPorts.enabled=true", "--set", fmt.Sprint("gateway.brokerPorts.maxNodes=", brokerPorts))
	return render(t, filepath.Join(testkit.Root(t), chartPath), testkit.Binary(t), helmArgs...)
}

// earlierRelease has the chart of its own time, because a binary refuses the settings of a later one.
func earlierRelease(t testing.TB, m machine) release {
	archive := filepath.Join(m.data, "chart.tar")
	mustRun(t, exec.Command("git", "-C", testkit.Root(t), "archive", "-o", archive, *fromFlag, chartPath))
	mustRun(t, exec.Command("tar", "-xf", archive, "-C", m.data))
	return render(t, filepath.Join(m.data, chartPath), earlierBinary())
}

func earlierBinary() string { return tool("chancery-" + *fromFlag) }

func render(t testing.TB, chart, binary string, helmArgs ...string) release {
	args := []string{"template", "chancery", chart, "--namespace", "default", "-f", filepath.Join(chart, "values-locked-down.yaml")}
	for _, file := range chosenScale().values {
		args = append(args, "-f", filepath.Join("testdata", file))
	}
	rendered := mustRun(t, exec.Command(tool("helm/bin/helm"), append(args, helmArgs...)...))
	decoder := yaml.NewDecoder(strings.NewReader(rendered))
	workloads := release{}
	for {
		var m manifest
		err := decoder.Decode(&m)
		if errors.Is(err, io.EOF) {
			return workloads
		}
		testkit.Must(t, err)
		if m.Kind != "StatefulSet" && m.Kind != "Deployment" {
			continue
		}
		container := m.Spec.Template.Spec.Containers[0]
		env := lists.Index(container.Env, func(v variable) (string, string) { return v.Name, v.Value })
		workloads[container.Args[0]] = workload{
			binary:     binary,
			replicas:   m.Spec.Replicas,
			stateful:   m.Kind == "StatefulSet",
			properties: m.Spec.Template.Metadata.Annotations["chancery/properties"],
			readyPath:  container.Probe.Get.Path,
			tempDir:    env["TMPDIR"],
		}
	}
}

// duration returns a setting in milliseconds that the chart makes.
func (w workload) duration(t testing.TB, key string) time.Duration {
	_, rest, _ := strings.Cut(w.properties, "\n"+key+"=")
	value, _, _ := strings.Cut(rest, "\n")
	d, err := time.ParseDuration(value + "ms")
	if err != nil {
		t.Fatalf("got %s=%q from the chart, want a number", key, value)
	}
	return d
}
