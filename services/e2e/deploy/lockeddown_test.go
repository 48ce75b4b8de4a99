//go:build deploy && linux

package deploy

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit/wait"
)

func testLockedDown(t *testing.T, r release) {
	dir := t.TempDir()
	external := "chancery-external." + r.namespace + ".svc.cluster.local"
	r.runManual(dir, "Create the first user")
	r.install(values("locked-down"), withRegistry, "--set=gateway.external.enabled=true,gateway.external.host="+external)
	issueCertificates(t, r.controlPlane, r.namespace)
	r.awaitRollout()
	ca, err := r.secret(r.namespace, "chancery-listener-tls", "ca.crt")
	check(t, err)
	admin := checkLockedDown(t, r, dir, ca)
	for _, host := range []string{r.host(), external} {
		client := &http.Client{Transport: &http.Transport{DialTLSContext: r.dialer(trusting(ca, host))}}
		subjects := url.URL{Scheme: "https", Host: host + ":9681", Path: "/subjects"}
		_, err := get(client, subjects.String())
		contains(t, "the registry without a login", fmt.Sprint(err), "401")
		subjects.User = url.UserPassword("admin", strings.TrimSpace(readFile(t, dir+"/admin-password")))
		_, err = get(client, subjects.String())
		check(t, err)
	}
	outside := r.clients(trusting(ca, external), admin, kgo.SeedBrokers(external+":9094"))
	r.replaceAll(outside, func() { check(t, r.upgrade(setting("config", "log.retention.hours", 72))) })
}

func testOwnCertificates(t *testing.T, r release) {
	dir := t.TempDir()
	r.runManual(dir, "Create the first user")
	r.runManual(dir, "Without cert-manager")
	r.install(values("locked-down"), "--set=tls.existingSecret=chancery-tls")
	r.awaitRollout()
	checkLockedDown(t, r, dir, readFile(t, dir+"/certs/ca.pem"))
	// The Job that empties a node must log in.
	for _, replicas := range []string{"4", "3"} {
		check(t, r.upgrade("--set=storage.replicas="+replicas))
		r.awaitRollout()
	}
}

// checkLockedDown returns the super user's login.
func checkLockedDown(t *testing.T, r release, dir, ca string) kgo.Opt {
	login := func(user, password string) kgo.Opt {
		return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
	}
	config := trusting(ca, r.host())
	admin := login("admin", strings.TrimSpace(readFile(t, dir+"/admin-password")))
	roundTrip(t, r.clients(config, admin)...)

	_, err := kadm.NewClient(newClient(t, r.clients(config, admin))).AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "secret"}})
	check(t, err)
	create := func(options []kgo.Opt) error {
		client := newClient(t, options, kgo.RequestRetries(0))
		defer client.Close()
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, rand.Text())
		return err
	}
	for name, options := range map[string][]kgo.Opt{
		"without TLS": r.clients(nil, admin), "without a login": r.clients(config), "with a wrong password": r.clients(config, login("admin", "wrong")),
	} {
		if create(options) == nil {
			t.Errorf("a client %s created a topic, want it refused", name)
		}
	}
	wait.Until(t, "a user without ACLs to be denied", func() error {
		err := create(r.clients(config, login("alice", "secret")))
		return expect(errors.Is(err, kerr.TopicAuthorizationFailed), "got %v", err)
	})

	page, err := get(&http.Client{Transport: &http.Transport{DialTLSContext: r.dialer(config)}}, "https://"+r.host()+":9680/")
	check(t, err)
	contains(t, "the console", page, `type="password"`)
	checkMonitors(t, r)
	checkPolicies(t, r.kubelet)
	return admin
}

// checkMonitors scrapes as the ServiceMonitors say, and wants them to cover each pod once.
func checkMonitors(t *testing.T, r release) {
	type key struct{ Name, Key string }
	type monitorSpec struct {
		Selector  labelSelector
		Endpoints []struct {
			Port, Scheme string
			TLSConfig    struct {
				ServerName string
				CA, Cert   struct{ Secret key }
				KeySecret  key
			}
		}
	}
	read := func(k key) string {
		value, err := r.secret(r.namespace, k.Name, k.Key)
		check(t, err)
		return value
	}
	scrapes := map[*pod]int{}
	for _, m := range list[monitorSpec](t, r.controlPlane, "/apis/monitoring.coreos.com/v1", r.namespace, "servicemonitors") {
		e := m.Spec.Endpoints[0]
		pair, err := tls.X509KeyPair([]byte(read(e.TLSConfig.Cert.Secret)), []byte(read(e.TLSConfig.KeySecret)))
		check(t, err)
		config := trusting(read(e.TLSConfig.CA.Secret), e.TLSConfig.ServerName)
		config.Certificates = []tls.Certificate{pair}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		for _, s := range list[serviceSpec](t, r.controlPlane, "/api/v1", r.namespace, "services") {
			if !selects(m.Spec.Selector.MatchLabels, s.Metadata.Labels) {
				continue
			}
			for _, p := range r.running(s.Spec.Selector) {
				metrics, err := get(client, e.Scheme+"://"+p.address(e.Port)+"/metrics")
				check(t, err)
				scrapes[p]++
				if p.component() == "storage" {
					contains(t, "metrics that need the monitor role", metrics, `topic="`+roundTripTopic)
				}
			}
		}
	}
	for _, p := range r.running(nil) {
		if scrapes[p] != 1 {
			t.Errorf("%s is scraped %d times, want once", p.Metadata.Name, scrapes[p])
		}
	}
}
