#!/bin/sh
# Creates unusual certificates and stores with OpenSSL 3.0 and the keytool of Java 17, in this
# folder or in the given one. A certificate's file also has its intermediate CAs, and cas.pem has
# all roots. The keys protect nothing.
set -eu
cd "${1:-$(dirname "$0")}"
rm -f ./*.p12 cas.pem
mkdir ca

key() { name=$1 && shift && openssl genpkey -quiet -out "$name.key" -algorithm "$@"; }
P256="EC -pkeyopt ec_paramgen_curve:P-256"
P521="EC -pkeyopt ec_paramgen_curve:P-521"
# name, algorithm
root() {
    # shellcheck disable=SC2086 # The algorithm can have options.
    key "ca/$1" $2
    openssl req -x509 -days 36500 -key "ca/$1.key" -subj "/CN=$1" -out "ca/$1.pem"
    cat "ca/$1.pem" >>cas.pem
    : >"ca/$1.chain"
}
# name, key, CN, issuer, extensions, more options
# Without extensions, the certificate has version 1.
issue() {
    echo "$5" | tr '+' '\n' >ca/extensions
    # shellcheck disable=SC2086 # The further options are several words.
    openssl req -new -key "$2.key" -subj "/CN=$3" |
        openssl x509 -req -days 36500 -CA "ca/$4.pem" -CAkey "ca/$4.key" \
            ${5:+-extfile ca/extensions} ${6:-} -out "$1.pem"
    cat "ca/$4.chain" >>"$1.pem"
}
# name, issuer, extensions, more options
intermediate() {
    key "ca/$1" EC -pkeyopt ec_paramgen_curve:P-256
    issue "ca/$1" "ca/$1" "$1" "$2" "$3" "${4:-}"
    cp "ca/$1.pem" "ca/$1.chain"
}
HOST=subjectAltName=DNS:localhost
CA=basicConstraints=critical,CA:true

key p256 EC -pkeyopt ec_paramgen_curve:P-256
key p521 EC -pkeyopt ec_paramgen_curve:P-521
key pss RSA-PSS
key pss-sha384 RSA-PSS -pkeyopt rsa_pss_keygen_md:sha384 -pkeyopt rsa_pss_keygen_mgf1_md:sha384 \
    -pkeyopt rsa_pss_keygen_saltlen:48
key ca/rsa-1024 RSA -pkeyopt rsa_keygen_bits:1024
key ca/secp256k1 EC -pkeyopt ec_paramgen_curve:secp256k1
root root "$P256"
root p521-ca "$P521"
root pss-ca RSA-PSS
root weak-ca "RSA -pkeyopt rsa_keygen_bits:1024"
root ed448-ca ED448
intermediate last-ca root "$CA,pathlen:0"
intermediate too-deep last-ca "$CA"
intermediate constrained root "$CA+nameConstraints=critical,permitted;DNS:example.com"
intermediate short-lived root "$CA" "-days 1"
intermediate user root ""
intermediate no-signer root "$CA+keyUsage=digitalSignature"

for name in p256 p521 pss pss-sha384; do issue $name $name $name root $HOST; done
issue of-p521-ca p256 leaf p521-ca $HOST
issue of-p521-ca-sha512 p256 leaf p521-ca $HOST -sha512
issue of-pss-ca p256 leaf pss-ca $HOST "-sigopt rsa_pss_saltlen:digest"
issue ca-true p256 leaf last-ca "$HOST+$CA"
issue version-1 p256 "build #1" last-ca ""

issue ca-true-only-for-certificates p256 leaf root "$HOST+$CA+keyUsage=keyCertSign"
issue ca-true-only-for-mail p256 leaf root "$HOST+$CA+extendedKeyUsage=emailProtection"
issue ca-true-constrained p256 leaf constrained "$HOST+$CA"
issue ca-true-critical p256 leaf root "$HOST+$CA+1.2.3.4=critical,ASN1:NULL"
issue version-1-too-deep p256 admin too-deep ""
issue version-1-of-user p256 admin user ""
issue of-no-signer p256 admin no-signer $HOST
cat ca/root.pem >>of-no-signer.pem
issue only-for-encryption p256 leaf root "$HOST+keyUsage=critical,keyEncipherment"
cat ca/root.pem >>only-for-encryption.pem
issue version-1-of-expired-ca p256 admin short-lived ""
issue sha1 p256 leaf root $HOST -sha1
issue long-salt p256 leaf pss-ca $HOST "-sigopt rsa_pss_saltlen:max"
issue of-weak-ca p256 leaf weak-ca $HOST
issue of-ed448-ca p256 leaf ed448-ca $HOST
issue rsa-1024 ca/rsa-1024 leaf root $HOST
issue secp256k1 ca/secp256k1 leaf root $HOST

# Certificates that strict parsers refuse: the serial number is negative, zero or too long, and an
# extension has a UUID as its OID. The file has three of them, and then their root, which is not in
# cas.pem.
odd() {
    openssl req -x509 -days 36500 -key p256.key -multivalue-rdn \
        -addext 2.25.329800735698586629295641978511506172918=ASN1:NULL "$@"
}
odd -subj "/CN=odd_ca+O=a*b" -set_serial 0 -out ca/odd.pem
for serial in -5 0 0x7f0102030405060708090a0b0c0d0e0f101112131415161718; do
    odd -subj "/CN=odd+OU=a/2.5.4.5=7" -set_serial $serial -CA ca/odd.pem -CAkey p256.key \
        -addext basicConstraints=CA:false
done | cat - ca/odd.pem >odd-fields.pem

store() {
    name=$1 && shift && openssl pkcs12 -export -inkey p256.key -in ca-true.pem -out "$name.p12" "$@"
}
store legacy -legacy -passout pass:pässword
store no-password -passout pass:
store no-mac -iter 1 -nomac -passout pass:password
store not-encrypted -keypbe NONE -certpbe NONE -macalg sha512 -passout pass:password
keytool -importkeystore -srckeystore no-mac.p12 -srcstorepass password -destkeystore keytool.p12 \
    -deststorepass password
openssl pkcs12 -export -nokeys -in cas.pem -passout pass:password -out cas.p12
rm -r ca
