//go:build deploy && linux

package deploy

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/testkit"
)

// oldestChart is the git revision of release 0.7. With --reuse-values, an installation keeps its defaults through all upgrades.
const oldestChart = "34c9d318"

// lastRelease returns the git revision that the Makefile names.
func lastRelease(t *testing.T) string {
	return strings.TrimSpace(run(t, "sed", "-n", "s/^LAST_RELEASE *:= *//p", repository+"/Makefile"))
}

// releasedChart unpacks the chart of a git revision.
func releasedChart(t *testing.T, revision string) string {
	dir := t.TempDir()
	run(t, "git", "-C", repository, "archive", "-o", dir+"/chart.tar", revision+":deploy/helm/chancery")
	run(t, "tar", "-xf", dir+"/chart.tar", "-C", dir, "--one-top-level=chancery")
	return dir + "/chancery"
}

// immutableFields returns, for each object, those fields of its spec that Kubernetes does not let an update change.
func immutableFields(t *testing.T, manifests string) map[string]string {
	byKind := map[string][]string{
		"StatefulSet": {"selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"},
		"Deployment":  {"selector"},
		"Service":     {"clusterIP", "ipFamilies", "loadBalancerClass", "healthCheckNodePort"},
	}
	objects := map[string]string{}
	for document := range strings.SplitSeq(manifests, "\n---\n") {
		var o struct {
			Kind     string
			Metadata struct{ Name string }
			Spec     object
		}
		check(t, yaml.Unmarshal([]byte(document), &o))
		// The API server fills these in, which TestChartUpgradesOnAnAPIServer confirms.
		claims, _ := o.Spec["volumeClaimTemplates"].([]any)
		for _, claim := range claims {
			delete(claim.(object), "apiVersion")
			delete(claim.(object), "kind")
		}
		fields := object{}
		for _, name := range byKind[o.Kind] {
			fields[name] = o.Spec[name]
		}
		objects[o.Kind+" "+o.Metadata.Name] = fmt.Sprint(fields)
	}
	return objects
}

// withReleasedDefaults returns the new templates with the old chart's defaults, as --reuse-values combines them.
func withReleasedDefaults(t *testing.T, revision string) string {
	dir := t.TempDir()
	run(t, "cp", "-r", chart+"/.", dir)
	run(t, "cp", releasedChart(t, revision)+"/values.yaml", dir)
	return dir
}

func TestChartKeepsImmutableFieldsInCI(t *testing.T) {
	for _, revision := range []string{lastRelease(t), oldestChart} {
		t.Run(revision, func(t *testing.T) { checkImmutableFields(t, revision) })
	}
}

func checkImmutableFields(t *testing.T, revision string) {
	released := releasedChart(t, revision)
	reusing := withReleasedDefaults(t, revision)
	for _, files := range [][]string{{"values.yaml"}, {"values-small.yaml"}, {"values-large.yaml", "values-locked-down.yaml"}} {
		render := func(chart string) map[string]string {
			flags := []string{"--api-versions=monitoring.coreos.com/v1"}
			for _, file := range files {
				flags = append(flags, "--values="+chart+"/"+file)
			}
			if slices.Contains(files, "values-locked-down.yaml") {
				flags = append(flags, "--values=testdata/options.yaml")
			}
			return immutableFields(t, template(t, chart, flags...))
		}
		before := render(released)
		contains(t, "the released storage nodes", before["StatefulSet chancery-storage"], "disk0")
		for _, after := range []map[string]string{render(chart), render(reusing)} {
			for name, want := range before {
				if after[name] != want {
					t.Errorf("%s with %s: got %q, want %q", name, files, after[name], want)
				}
			}
		}
	}
}

// TestChartUpgradesOnAnAPIServer has no nodes, so no pod runs.
func TestChartUpgradesOnAnAPIServer(t *testing.T) {
	startControlPlane(t)
	const ownCertificates = "--set=tls.existingSecret=own"
	run(t, "helm", "install", "chancery", releasedChart(t, lastRelease(t)), values("locked-down"), ownCertificates, withExternal, "--set=storage.allowScaleDown=true")
	upgrade := func(flags ...string) error {
		_, err := output(exec.Command("helm", append([]string{"upgrade", "chancery", chart, "--reuse-values"}, flags...)...))
		return err
	}
	check(t, upgrade())
	contains(t, "a changed size", fmt.Sprint(upgrade("--set=storage.persistence.size=200Gi")), "Forbidden")
	contains(t, "a preview in a running release", fmt.Sprint(upgrade(inCloud("openshift", withPreview)...)), "would stop this running cluster")

	// The first command needs volumes that are bound.
	for _, line := range testkit.ManualCommands(t, "docs/production/kubernetes.md", "Grow the disks")[1:] {
		run(t, "sh", "-ec", "cd "+repository+"; "+line)
	}
	contains(t, "the size of new volumes", run(t, "kubectl", "get", "statefulset/chancery-storage", "-o", "yaml"), "storage: 200Gi")

	for _, flags := range [][]string{
		inCloud("eks", withTenants, withRegistry, withBrokerPorts), inCloud("gke", withPreview),
		inCloud("openshift", withBrokerHosts, "--set=gateway.external.serviceType=ClusterIP"),
	} {
		apply := exec.Command("kubectl", "apply", "--server-side", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-")
		args := append([]string{"template", chart, ownCertificates, "--set=monitoring.enabled=false"}, flags...)
		apply.Stdin = strings.NewReader(run(t, "helm", args...))
		_, err := output(apply)
		check(t, err)
	}
}
