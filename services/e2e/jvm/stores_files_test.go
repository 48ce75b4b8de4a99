//go:build jvm

package jvm

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// workshop makes stores in one directory. In a command, @ stands for that directory, and every password is "secret" unless named.
type workshop struct {
	t   *testing.T
	k   *tools
	dir string
}

func (w workshop) sh(script string) {
	w.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = w.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (w workshop) keytool(line string) {
	w.t.Helper()
	w.k.run(w.t, "", "Stores", strings.Fields("keytool "+strings.ReplaceAll(line, "@", w.dir+string(filepath.Separator)))...).ok()
}

// certificates makes a chain root, issuer, leaf for several kinds of keys, and CAs that are odd in some way.
func (w workshop) certificates() {
	w.sh(`ec='ec -pkeyopt ec_paramgen_curve'
		new() { name=$1 key=$2; shift 2; openssl req -x509 -nodes -days 2 -newkey $key -keyout $name.key -out $name.crt -subj /CN=$name "$@"; }
		by() { echo -CA $1.crt -CAkey $1.key; }
		new root "$ec:P-256"
		new old-issuer "$ec:P-256" $(by root) -subj /CN=issuer
		new issuer "$ec:P-256" $(by root)
		new clients "$ec:P-256"
		new negative "$ec:P-256" -set_serial -4711
		new sha1 "$ec:P-256" -sha1
		new rsa rsa:2048 $(by issuer)
		new ed25519 ed25519 $(by issuer)
		for bits in 256 384 521; do new p$bits "$ec:P-$bits" $(by issuer); done
		new odd-serial "$ec:P-256" $(by issuer) -set_serial -5
		cat issuer.crt root.crt >chain.crt
		cat root.crt old-issuer.crt clients.crt issuer.crt >mixed.crt`)
}

func (w workshop) pemFiles() {
	w.sh(`for key in rsa ed25519 p256 p384 p521 odd-serial; do cat $key.key $key.crt chain.crt >$key.pem; done
		cat p256.crt issuer.crt p256.key >key-last.pem
		sed 's/$/\r/' rsa.pem >crlf.pem
		{ cat rsa.key; openssl x509 -text -in rsa.crt; } >with-text.pem
		for key in rsa p256; do openssl pkey -traditional -in $key.key | cat - $key.crt >traditional-$key.pem; done
		cat negative.crt sha1.crt clients.crt >bundle.pem
		{ openssl x509 -trustout -in root.crt; openssl x509 -addtrust clientAuth -setalias c -in clients.crt; } >trustout.pem
		sed 's/ CERTIFICATE/ X509 CERTIFICATE/' clients.crt >x509.pem
		pkcs8() { name=$1; shift; openssl pkcs8 -topk8 -provider default -provider legacy -in rsa.key -passout pass:key-secret "$@" >key
			cat key rsa.crt chain.crt >keypass-$name.pem; }
		for v1 in MD5-DES SHA1-3DES SHA1-RC2-40 SHA1-RC2-128 SHA1-RC4-40 SHA1-RC4-128; do pkcs8 $v1 -v1 PBE-$v1; done
		for v2 in aes128 aes192 aes256 des3; do pkcs8 $v2 -v2 $v2; done
		for prf in SHA1 SHA224 SHA384 SHA512; do pkcs8 $prf -v2 aes256 -v2prf hmacWith$prf; done
		pkcs8 scrypt -scrypt`)
}

func (w workshop) openSSLStores() {
	w.sh(`export_() { name=$1; shift; openssl pkcs12 -export -provider default -provider legacy -in p256.crt -inkey p256.key -certfile chain.crt \
			-passout pass:secret -out $name.p12 "$@"; }
		export_ openssl -name server
		export_ rsa -in rsa.crt -inkey rsa.key -name server
		export_ ed25519 -in ed25519.crt -inkey ed25519.key
		export_ legacy -legacy
		export_ no-mac -nomac
		export_ one-iteration -noiter -nomaciter
		export_ plain-certificates -certpbe NONE
		export_ plain-key -keypbe NONE
		export_ mixed-chain -certfile mixed.crt
		export_ named-cas -name server -caname issuer -caname root
		export_ windows -LMK -CSP provider -keyex
		export_ nopass -passout pass:
		export_ nopass-legacy -legacy -passout pass:
		for md in sha1 sha224 sha384 sha512 sha512-224 sha512-256; do export_ mac-$md -macalg $md; done
		for pbe in PBE-MD5-DES PBE-SHA1-3DES PBE-SHA1-RC2-40 PBE-SHA1-RC2-128 PBE-SHA1-RC4-40 PBE-SHA1-RC4-128 aes-128-cbc aes-192-cbc des-ede3-cbc; do
			export_ $pbe -keypbe $pbe -certpbe $pbe
		done
		openssl pkcs12 -export -nokeys -in chain.crt -passout pass:secret -out unmarked.p12
		openssl pkcs12 -in rsa.p12 -passin pass:secret -nodes -out bag-attributes.pem`)
}

func (w workshop) keytoolStores() {
	const option = " -J-Dkeystore.pkcs12."
	store := func(file string) string {
		return " -noprompt -keystore @" + file + " -storepass secret -storetype " + storeType(file)
	}
	convert := func(file, options string) {
		w.keytool("-importkeystore -srckeystore @rsa.p12 -srcstorepass secret -srcalias server" + store(file) + options)
	}
	trust := func(file, ca, options string) {
		w.keytool("-importcert -alias " + ca + " -file @" + ca + ".crt" + store(file) + options)
	}
	generate := func(file, alias, algorithm string) {
		w.keytool("-genkeypair -keypass secret -alias " + alias + " -dname CN=" + alias + " -keyalg " + algorithm + store(file))
	}
	for _, kind := range []string{".p12", ".jks", ".jceks"} {
		convert("converted"+kind, "")
		convert("both"+kind, "")
		trust("both"+kind, "clients", "")
		for _, ca := range []string{"root", "negative", "sha1"} {
			trust("trust"+kind, ca, "")
		}
		convert("rsa-and-ec"+kind, "")
		generate("rsa-and-ec"+kind, "ec", "EC")
		for _, alias := range []string{"broker", "localhost", "Kafka-2025", "a"} {
			generate("four-keys"+kind, alias, "EC")
		}
		generate("eddsa"+kind, "ed", "Ed25519")
		generate("dsa-and-ec"+kind, "dsa", "DSA")
		generate("dsa-and-ec"+kind, "ec", "EC")
		if kind != ".p12" {
			convert("keypass"+kind, " -destkeypass key-secret")
		}
		if kind != ".jks" {
			w.keytool("-genseckey -keypass secret -alias aes -keyalg AES -keysize 128" + store("secret"+kind))
			convert("secret"+kind, "")
			trust("secret"+kind, "clients", "")
		}
	}
	w.keytool("-genkeypair -alias u -dname CN=u -keyalg EC -keystore @unicode.jks -storetype JKS -storepass pässwört -keypass pässwört")
	convert("java8.p12", option+"legacy=true")
	trust("java8.p12", "clients", option+"legacy=true")
	trust("cacerts.p12", "clients", option+"certProtectionAlgorithm=NONE"+option+"macAlgorithm=NONE")
	for _, pbe := range []string{"PBEWithMD5AndDES", "PBEWithSHA1AndRC4_128", "PBEWithHmacSHA1AndAES_128", "PBEWithHmacSHA224AndAES_256",
		"PBEWithHmacSHA384AndAES_128", "PBEWithHmacSHA512AndAES_256"} {
		convert(pbe+".p12", option+"keyProtectionAlgorithm="+pbe+option+"certProtectionAlgorithm="+pbe+option+"macAlgorithm=HmacPBESHA384")
	}
}

func storeType(file string) string {
	return map[string]string{".pem": "PEM", ".p12": "PKCS12", ".jks": "JKS", ".jceks": "JCEKS"}[filepath.Ext(file)]
}
