#!/bin/bash
# Writes the files of this folder. Needs OpenSSL 3.0, which still writes X.509 version 1, and Java 17.
# Each NAME.pem has a private key, its certificate, and the issuers up to the root.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
touch index
printf '%s\n' '[ca]' 'default_ca=own' '[own]' 'database=index' 'rand_serial=yes' 'new_certs_dir=.' 'policy=any' \
    'unique_subject=no' '[any]' 'commonName=supplied' >ca.conf

ca=basicConstraints=critical,CA:TRUE
host=subjectAltName=DNS:localhost
ec='EC -pkeyopt ec_paramgen_curve:'
rsa='RSA -pkeyopt rsa_keygen_bits:'
pss='-sigopt rsa_padding_mode:pss'
pss384='RSA-PSS -pkeyopt rsa_pss_keygen_md:sha384 -pkeyopt rsa_pss_keygen_mgf1_md:sha384'
pss384+=' -pkeyopt rsa_pss_keygen_saltlen:48'

# issue NAME ISSUER KEY EXTENSIONS [OPTIONS]: the issuer of a root is NAME itself.
issue() {
    local name=$1 issuer=$2 key options
    read -ra key <<<"$3"
    read -ra options <<<"${5:--md sha256}"
    openssl genpkey -quiet -out "$name.key" -algorithm "${key[@]}"
    openssl req -new -key "$name.key" -subj "/CN=${common_name:-$name}" -out request
    if [ "$name" = "$issuer" ]; then options+=(-selfsign); else options+=(-cert "$issuer.crt"); fi
    if [ -n "$4" ]; then tr ' ' '\n' <<<"$4" >extensions && options+=(-extfile extensions); fi
    openssl ca -batch -notext -config ca.conf -in request -keyfile "$issuer.key" -out "$name.crt" \
        -startdate 20200101000000Z -enddate 21200101000000Z "${options[@]}" 2>log || { cat log && false; }
    if [ "$name" != "$issuer" ]; then cat "$issuer.crt" >>"$name.crt"; fi
}

form() {
    common_name=localhost issue "$@"
    cat "$1.key" "$1.crt" >"$out/$1.pem"
}

for curve in 256 384 521; do issue "ca$curve" "ca$curve" "${ec}P-$curve" "$ca"; done
issue rsa-ca rsa-ca "${rsa}2048" "$ca"
issue short-ca short-ca "${rsa}1024" "$ca"
issue pss-ca pss-ca "$pss384" "$ca" '-md sha384'
issue ed-ca ed-ca ED25519 "$ca" '-md null'
issue old-ca old-ca "${ec}P-256" ''
issue old-intermediate old-ca "${ec}P-256" ''
issue policy-ca ca256 "${ec}P-256" "$ca certificatePolicies=critical,1.2.3.4 inhibitAnyPolicy=critical,0"

form p521 ca521 "${ec}P-521" "$host" '-md sha512'
form p521-sha256 ca521 "${ec}P-256" "$host"
form p384-sha512 ca384 "${ec}P-384" "$host" '-md sha512'
form p256-sha512 ca256 "${ec}P-256" "$host" '-md sha512'
form ed25519 ed-ca ED25519 "$host" '-md null'
form pss-signature rsa-ca "${rsa}2048" "$host" "-md sha256 $pss -sigopt rsa_pss_saltlen:digest"
form pss-long-salt rsa-ca "${ec}P-256" "$host" "-md sha256 $pss -sigopt rsa_pss_saltlen:max"
form pss-key rsa-ca RSA-PSS "$host"
form pss-key-sha384 pss-ca "$pss384" "$host" '-md sha384'
form version1 old-ca "${ec}P-256" ''
form marked-ca ca256 "${ec}P-256" "$host $ca"
form any-usage ca256 "${ec}P-256" "$host extendedKeyUsage=anyExtendedKeyUsage"
form critical-policies policy-ca "${ec}P-256" "$host certificatePolicies=critical,1.2.3.4"

form sha1 rsa-ca "${ec}P-256" "$host" '-md sha1'
form short-issuer short-ca "${ec}P-256" "$host"
form version1-issuer old-intermediate "${ec}P-256" ''
form rsa1024 ca256 "${rsa}1024" "$host"
form rsa2560 ca256 "${rsa}2560" "$host"
form secp256k1 ca256 "${ec}secp256k1" "$host"

# The key of version1.pem, in each encryption.
for scheme in -v1\ PBE-{MD5-DES,SHA1-{3DES,RC2-40,RC2-128,RC4-40,RC4-128}} -v2\ {des3,'aes128 -v2prf hmacWithSHA1'} \
    '-scrypt -scrypt_N 16'; do
    read -ra options <<<"$scheme"
    echo "# $scheme"
    openssl pkcs8 -topk8 -in version1.key -passout pass:changekey -provider legacy -provider default "${options[@]}"
done >"$out/encrypted-keys.txt"

for name in rsa1024 p521 pss-signature; do
    openssl pkcs12 -export -in "$out/$name.pem" -name key -passout pass:changeit -out "$name.p12"
done
cat >Stores.java <<'JAVA'
import java.io.*;
import java.security.*;

public class Stores {
    public static void main(String[] arguments) throws Exception {
        char[] password = "changeit".toCharArray(), keyPassword = "changekey".toCharArray();
        for (var type : new String[] {"JCEKS", "PKCS12"}) {
            var store = KeyStore.getInstance(type);
            store.load(null, null);
            int number = 0;
            for (var name : new String[] {"rsa1024", "p521", "pss-signature"}) {
                var source = KeyStore.getInstance(new File(name + ".p12"), password);
                var chain = source.getCertificateChain("key");
                store.setKeyEntry("key" + ++number, source.getKey("key", password), keyPassword, chain);
                if (type.equals("JCEKS")) {
                    store.setCertificateEntry("ca" + number, chain[1]);
                    var secret = new javax.crypto.spec.SecretKeySpec(new byte[16], "AES");
                    store.setKeyEntry("secret" + number, secret, keyPassword, null);
                }
            }
            store.store(new FileOutputStream(arguments[0] + "/several." + type.toLowerCase()), password);
        }
    }
}
JAVA
java -Djdk.jceks.iterationCount=10000 -Dkeystore.pkcs12.{keyPbe,certPbe,mac}IterationCount=100 Stores.java "$out"
