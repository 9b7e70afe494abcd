"""Writes a JWKS with a token for each algorithm: `python3 tokens.py > tokens.json`. Needs openssl."""

import base64
import json
import subprocess
import tempfile


def openssl(arguments, data=None):
    return subprocess.run(["openssl", *arguments.split()], input=data, capture_output=True, check=True).stdout


def text(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def entry(name, key, sign):
    signed = ".".join(text(json.dumps(part).encode()) for part in ({"alg": name, "kid": "a"}, {"sub": "alice"}))
    return {"key": {"kid": "a", **key}, "token": f"{signed}.{text(sign(signed.encode()))}"}


def fixed(der, size):
    lines = openssl("asn1parse -inform DER", der).decode().splitlines()[1:]
    return b"".join(int(line.rsplit(":", 1)[1], 16).to_bytes(size, "big") for line in lines)


def generate(file, options):
    openssl(f"genpkey -out {file} -algorithm {options}")
    return openssl(f"pkey -in {file} -pubout -outform DER")


def entries(file, message):
    for bits, names in (2048, "RS256 RS384 RS512 PS256 PS384 PS512"), (1024, "RS256"):
        generate(file, f"RSA -pkeyopt rsa_keygen_bits:{bits}")
        modulus = bytes.fromhex(openssl(f"rsa -in {file} -noout -modulus").decode().split("=")[1])
        for name in names.split():
            pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest" if name[0] == "P" else ""
            command = f"dgst -sha{name[2:]} -sign {file} {pss}"
            key = {"kty": "RSA", "n": text(modulus), "e": "AQAB"}
            yield name if bits == 2048 else "short", entry(name, key, lambda data, it=command: openssl(it, data))
    for name, curve, size in ("ES256", "P-256", 32), ("ES384", "P-384", 48), ("ES512", "P-521", 66):
        point = generate(file, f"EC -pkeyopt ec_paramgen_curve:{curve}")[-2 * size :]
        key = {"kty": "EC", "crv": curve, "x": text(point[:size]), "y": text(point[size:])}
        command = f"dgst -sha{name[2:]} -sign {file}"
        yield name, entry(name, key, lambda data, it=command, size=size: fixed(openssl(it, data), size))
    for name in "HS256", "HS384", "HS512":
        command = f"dgst -sha{name[2:]} -binary -hmac {'s' * 64}"
        yield name, entry(name, {"kty": "oct", "k": text(b"s" * 64)}, lambda data, it=command: openssl(it, data))

    def sign(data):
        with open(message, "wb") as out:
            out.write(data)
        return openssl(f"pkeyutl -sign -rawin -inkey {file} -in {message}")

    yield "EdDSA", entry("EdDSA", {"kty": "OKP", "crv": "Ed25519", "x": text(generate(file, "ED25519")[-32:])}, sign)


with tempfile.TemporaryDirectory() as folder:
    print(json.dumps(dict(entries(f"{folder}/key", f"{folder}/message")), indent=1))
