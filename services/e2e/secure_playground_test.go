package e2e_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestClientsOnSecurePlaygroundInCI(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Secure: true})
	libraries := []clients.Client{clients.Franz{}, clients.Sarama{}, clients.KafkaGo{}}
	if cl, err := clients.NewConfluent(); err == nil {
		libraries = append(libraries, cl)
	}
	for _, cl := range libraries {
		t.Run(cl.Name(), func(t *testing.T) {
			testClientWithCodec(t, clusterShape{bootstrap: p.Bootstrap, replicas: 2}, cl, "none")
		})
	}
}

// TestMutualTLSRollout follows docs/production/by-hand.md under load: three rolling restarts, and no record fails or is lost.
func TestMutualTLSRollout(t *testing.T) {
	slots.Parallel(t)
	if os.Getenv("CHANCERY_E2E_ROUNDS") == "" || os.Getenv(testkit.SecureEnv) != "" {
		t.Skip("restarts an open playground three times; set CHANCERY_E2E_ROUNDS to run it")
	}
	pki := t.TempDir()
	testkit.Run(t, "certs", "--dir", pki)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 3})
	l := startLoad(t, p, "rollout")
	for _, mode := range []string{"allow", "prefer", "require"} {
		for _, process := range p.Processes() {
			p.SetProperty(process, "cluster.ssl.keystore.location", filepath.Join(pki, process.Service+".pem"))
			p.SetProperty(process, "cluster.ssl.truststore.location", filepath.Join(pki, "ca.pem"))
			p.SetProperty(process, "cluster.ssl.mode", mode)
			p.Stop(process.Name)
			p.Restart(process.Name)
			testkit.AwaitInSync(t, l.adm, l.topic)
			l.awaitProgress(process.Name + " in mode " + mode)
		}
	}
	l.finish(p.Bootstrap)
}
