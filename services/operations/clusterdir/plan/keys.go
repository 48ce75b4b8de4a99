package plan

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/access/mtls/certs"
)

// This file loads the folder's secrets: the certificate authority (CA), the super user's password, and the keys of the console and of
// recovery points. The first run creates them. A later run refuses to replace a missing one, because the running cluster depends on it.
// The machines' certificates, in contrast, are issued again whenever they no longer fit.

const (
	// CAFile has the CAs that the machines trust.
	CAFile = secretsDir + "/ca.pem"
	// AdminKeyStore has the certificate for the admin ports.
	AdminKeyStore = secretsDir + "/admin.pem"
	// PasswordFile has the super user's password.
	PasswordFile = secretsDir + "/admin.password"

	caKeyFile       = secretsDir + "/ca-key.pem"
	consoleKeyFile  = secretsDir + "/console.key"
	recoveryKeyName = "recovery.key"
	recoveryKeyFile = secretsDir + "/" + recoveryKeyName

	// renewalTime is how long before its end any run renews a certificate.
	renewalTime = 90 * 24 * time.Hour
)

// IsKey reports whether a file of the folder is one of the keys, which are created once.
func IsKey(path string) bool {
	return slices.Contains([]string{CAFile, caKeyFile, PasswordFile, consoleKeyFile, recoveryKeyFile}, path)
}

// plainPassword needs no quoting in a JAAS line or in the file of SCRAM users.
var plainPassword = regexp.MustCompile(`^[^\s,"\\\[\]]+$`)

// KeySource makes what is random.
type KeySource struct {
	Authority, Secret func() ([]byte, error)
	Sign              func(template *x509.Certificate, validity time.Duration, ca *tls.Certificate) ([]byte, error)
}

// keys cannot be derived from anything, so they are created once.
type keys struct {
	ca                          tls.Certificate
	password, console, recovery string
}

// key returns the text of a secret's file. If the file is missing, it creates the secret, unless inUse says that an earlier run has
// handed the secret out.
func (p *planner) key(path string, inUse bool, create func() ([]byte, error)) (string, error) {
	if text := strings.TrimSpace(string(p.folder[path])); text != "" {
		return strings.ReplaceAll(text, "\r\n", "\n"), nil
	}
	if inUse {
		return "", fmt.Errorf("%s is missing or empty, and a new one would not fit the cluster: restore it from your backup (%s#keys)", path, initPage)
	}
	data, err := create()
	p.created = append(p.created, Write{Path: path, Data: data})
	return strings.TrimSpace(string(data)), err
}

func (p *planner) loadKeys() (err error) {
	if err := p.loadAuthority(); err != nil {
		return err
	}
	p.keys.password, err = p.key(PasswordFile, !p.last.isNew(), p.source.Secret)
	if err != nil {
		return err
	}
	if !plainPassword.MatchString(p.keys.password) {
		return fmt.Errorf("%s: expected a password without blanks, commas, double quotes, backslashes and square brackets", PasswordFile)
	}
	p.keys.console, err = p.key(consoleKeyFile, !p.last.isNew(), p.source.Secret)
	if err != nil || !p.next.Cluster.hasBucket() {
		return err
	}
	return p.loadRecoveryKeys()
}

// loadRecoveryKeys reads the file of the keys that encrypt recovery points. Its first line is the key for new points. The key of the
// last run must still be on some line, or the existing points could not be restored.
func (p *planner) loadRecoveryKeys() (err error) {
	inUse := p.last.RecoveryKeySum != ""
	p.keys.recovery, err = p.key(recoveryKeyFile, inUse || p.next.Cluster.isRestored(), p.source.Secret)
	if err != nil {
		return err
	}
	var sums []string
	for line := range strings.Lines(p.keys.recovery) {
		key := strings.TrimSpace(line)
		// The sum in a folder of release 1.0 includes the file's byte order mark.
		sums = append(sums, sum([]byte(key)), sum([]byte("\ufeff"+key)))
	}
	if inUse && !slices.Contains(sums, p.last.RecoveryKeySum) {
		return fmt.Errorf("%s lacks the key of the existing recovery points: keep it on a line below the new one", recoveryKeyFile)
	}
	p.next.RecoveryKeySum = sums[0]
	return nil
}

// loadAuthority reads the CA that signs, and the CAs that the machines are to trust. A new CA may sign only after an earlier run has
// made the machines trust it, since they would otherwise refuse each other during the restarts.
func (p *planner) loadAuthority() error {
	keystore, err := p.key(caKeyFile, !p.last.isNew(), p.source.Authority)
	if err != nil {
		return err
	}
	p.keys.ca, err = tls.X509KeyPair([]byte(keystore), []byte(keystore))
	if err != nil {
		return fmt.Errorf("%s is damaged, so restore it from your backup: %w", caKeyFile, err)
	}
	own := certs.TrustStore(&p.keys.ca)
	trusted, err := p.key(CAFile, !p.last.isNew(), func() ([]byte, error) { return own, nil })
	if err != nil {
		return err
	}
	p.next.TrustStore = trusted + "\n"
	if strings.Contains(trusted, "PRIVATE KEY") {
		return fmt.Errorf("%s has a private key, but goes to every machine: expected only certificates", CAFile)
	}
	wasTrusted := p.last.isNew() || p.last.Adopted || strings.Contains(p.last.TrustStore, string(own))
	if !wasTrusted || !strings.Contains(p.next.TrustStore, string(own)) {
		return fmt.Errorf("the machines would not trust the CA in %s: restore it and %s, or change the CA in steps (%s#change-the-ca)", caKeyFile, CAFile, initPage)
	}
	return nil
}

// addKeyStore keeps the key store at a path while it fits the template, and otherwise issues one.
func (p *planner) addKeyStore(path string, template *x509.Certificate) error {
	existing, err := tls.X509KeyPair(p.folder[path], p.folder[path])
	// An adopted cluster's clients do not trust the folder's CA until the operator says so by renewing.
	if err == nil && !p.Renew && (p.last.Adopted || p.stillServes(existing.Leaf, template)) {
		p.generated[path] = p.folder[path]
		if existing.Leaf.NotAfter.Before(p.expiry) {
			p.expiry = existing.Leaf.NotAfter
		}
		return nil
	}
	if err == nil && existing.Leaf.CheckSignatureFrom(p.keys.ca.Leaf) != nil {
		if err := p.leaveCA(existing); err != nil {
			return err
		}
	}
	issued, err := p.source.Sign(template, certs.DefaultValidity, &p.keys.ca)
	// A gateway finds the CA for a new tenant's settings in its chain.
	p.generated[path] = slices.Concat(issued, certs.TrustStore(&p.keys.ca))
	return err
}

// leaveCA notes that a key store of the former CA is being replaced. It fails if the same run ends the trust in that CA: the machines
// that still have such a certificate must stay trusted until the last folder is copied.
func (p *planner) leaveCA(store tls.Certificate) error {
	former := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate[len(store.Certificate)-1]}))
	if strings.Contains(p.last.TrustStore, former) && !strings.Contains(p.next.TrustStore, former) {
		return fmt.Errorf("the machines still have certificates of the former CA: keep that in %s for this run (%s#change-the-ca)", CAFile, initPage)
	}
	p.changesCA = true
	return nil
}

func (p *planner) stillServes(c, template *x509.Certificate) bool {
	return c.NotAfter.Sub(p.now) > renewalTime && slices.Equal(certs.Names(c), certs.Names(template)) && c.CheckSignatureFrom(p.keys.ca.Leaf) == nil
}
