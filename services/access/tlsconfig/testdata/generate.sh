#!/bin/sh
# Regenerates the stores in this directory with OpenSSL and keytool. The keys protect nothing.
set -eu
cd "$(dirname "$0")"
rm -f ./*.pem ./*.p12 ./*.jks ./*.jceks
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=ca -days 36500
openssl req -x509 -newkey rsa:2048 -nodes -keyout leaf.key -out leaf.crt -subj /CN=leaf -days 36500 -CA ca.pem -CAkey ca.key
cat ca.pem leaf.crt leaf.key > pkcs8.pem
openssl rsa -in leaf.key -traditional | cat - leaf.crt ca.pem > pkcs1.pem
openssl pkcs8 -topk8 -in leaf.key -passout pass:key-secret | cat - leaf.crt ca.pem > encrypted.pem
openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in leaf.key -passout pass:key-secret | cat - leaf.crt ca.pem > 3des.pem
openssl pkcs12 -export -inkey leaf.key -in leaf.crt -certfile ca.pem -name leaf -passout pass:secret -out openssl.p12
import='keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -deststorepass secret -srcalias leaf'
$import -destkeystore key.jks -deststoretype JKS -destkeypass key-secret
$import -destkeystore both.p12 -deststoretype PKCS12
trust='keytool -importcert -noprompt -file ca.pem -alias ca -storepass secret'
$trust -keystore both.p12
$trust -keystore trust.p12 -storetype PKCS12
$trust -keystore trust.jks -storetype JKS
$trust -keystore cacerts.p12 -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE -J-Dkeystore.pkcs12.macAlgorithm=NONE
openssl pkcs12 -export -legacy -inkey leaf.key -in leaf.crt -certfile ca.pem -passout pass:secret -out legacy.p12
$import -destkeystore both.jceks -deststoretype JCEKS
keytool -genseckey -keyalg AES -keysize 128 -alias aes -keystore both.jceks -storetype JCEKS -storepass secret -keypass secret
$trust -keystore both.jceks -storetype JCEKS
cp openssl.p12 two-keys.p12
keytool -genkeypair -keyalg EC -groupname secp256r1 -alias ec -dname CN=ec -validity 36500 -keystore two-keys.p12 -storepass secret
odd='openssl req -x509 -nodes -keyout /dev/null -days 36500 -newkey ec -pkeyopt'
{
	$odd ec_paramgen_curve:P-256 -subj /CN=negative -set_serial -1
	$odd ec_paramgen_curve:brainpoolP256r1 -subj /CN=brainpool
	$odd ec_paramgen_curve:P-256 -subj /CN=rejected | openssl x509 -addreject clientAuth
	openssl x509 -in ca.pem -addtrust clientAuth
} > bundle.pem
rm ca.key leaf.key leaf.crt
