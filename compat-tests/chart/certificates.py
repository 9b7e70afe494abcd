"""A certificate authority, made with openssl."""

import tempfile
from pathlib import Path

from sandbox import HOME
from support import run

NEW_CERTIFICATE = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]


class Authority:
    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(dir=HOME))
        self.certificate, self.key = self.directory / "ca.crt", self.directory / "ca.key"
        run(*NEW_CERTIFICATE, "-subj", "/CN=authority", "-keyout", self.key, "-out", self.certificate)

    def issue(self, common_name: str, hosts: list[str], above: str = "") -> dict[str, str]:
        """Returns the data of a Secret, with the keys that cert-manager uses. `above` is such as /O=Acme."""
        key, certificate = self.directory / "tls.key", self.directory / "tls.crt"
        extensions = [
            "basicConstraints=critical,CA:FALSE",
            "extendedKeyUsage=serverAuth,clientAuth",
            "subjectAltName=" + ",".join(f"DNS:{host}" for host in hosts),
        ]
        options = [word for extension in extensions for word in ["-addext", extension]]
        options += ["-utf8", "-subj", f"{above}/CN={common_name}"]
        options += ["-CA", str(self.certificate), "-CAkey", str(self.key)]
        run(*NEW_CERTIFICATE, *options, "-keyout", key, "-out", certificate)
        data = {file.name: file.read_text() for file in [key, certificate, self.certificate]}
        return data | {"tls-combined.pem": data["tls.key"] + data["tls.crt"]}
