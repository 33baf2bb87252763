#!/bin/sh
# Creates the files in this folder with OpenSSL 3.0 and the keytool of Java 17. The keys protect
# nothing.
set -eu
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12

for name in ca intermediate leaf; do
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $name.key
done
self_sign() { openssl req -x509 -days 36500 -key "$2.key" -subj "/CN=$3" -out "$1.pem"; }
# name, key, CN, issuer, extensions
issue() {
    echo "$5" >extensions
    openssl req -new -key "$2.key" -subj "/CN=$3" |
        openssl x509 -req -days 36500 -CA "$4.pem" -CAkey "$4.key" ${5:+-extfile extensions} \
            -out "$1.pem"
}
self_sign ca ca "Test CA"
self_sign self-signed leaf localhost
issue intermediate intermediate "Test intermediate" ca basicConstraints=CA:true
issue leaf leaf leaf intermediate subjectAltName=DNS:localhost,IP:127.0.0.1
issue version-1 leaf localhost ca ""
issue cn-only leaf localhost ca basicConstraints=CA:false
openssl req -x509 -config /dev/null -days 36500 -key leaf.key -subj /CN=guest \
    -addext basicConstraints=CA:false -out not-a-ca.pem
openssl req -x509 -config /dev/null -days 36500 -key leaf.key -subj /CN=admin \
    -addext subjectAltName=DNS:localhost \
    -CA not-a-ca.pem -CAkey leaf.key -out forged.pem

openssl ec -in leaf.key -out sec1.key
openssl pkcs8 -topk8 -in leaf.key -v2 aes-256-cbc -passout pass:key-password -out aes.key
openssl pkcs8 -topk8 -in leaf.key -v2 des3 -v2prf hmacWithSHA1 -passout pass:key-password \
    -out des3.key
openssl genrsa -traditional -out rsa-2048.key 2048
openssl genrsa -traditional -out rsa-1024.key 1024

openssl pkcs12 -export -name leaf -inkey leaf.key -in leaf.pem -certfile intermediate.pem \
    -passout pass:store-password -out keys.p12
keytool -importkeystore -srckeystore keys.p12 -srcstorepass store-password -srcalias leaf \
    -destkeystore keys.jks -deststoretype JKS -deststorepass store-password \
    -destkeypass key-password
keytool -importcert -noprompt -file ca.pem -keystore trust.jks -storetype JKS \
    -storepass store-password
keytool -importcert -noprompt -file ca.pem -keystore trust.p12 -storetype PKCS12 \
    -storepass store-password
rm ca.key intermediate.key extensions
