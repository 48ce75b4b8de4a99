//go:build machines && linux

package machines

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"time"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit"
)

// giveExpiringCertificates stands for a year that passes. Each process loads a certificate that ends within a minute.
func (l *life) giveExpiringCertificates() {
	authority := []byte(l.Read("cluster/secrets/ca-key.pem"))
	ca, err := tls.X509KeyPair(authority, authority)
	testkit.Must(l, err)
	for _, host := range l.Hosts() {
		stores, _ := filepath.Glob(filepath.Join(l.Dir, l.etc(host), "certs", "*.pem"))
		for _, store := range stores {
			if current, err := tls.LoadX509KeyPair(store, store); err == nil { // ca.pem has no key.
				current.Leaf.PublicKey = nil
				short, err := certs.Sign(current.Leaf, 45*time.Second, &ca)
				testkit.Must(l, err)
				testkit.Must(l, os.WriteFile(store, short, 0o600))
			}
		}
	}
}
