"""A client of the schema registry, over HTTPS."""

import base64
import json
import ssl
from contextlib import closing
from http.client import HTTPSConnection

from certificates import Authority
from support import PATIENCE, Failure


class Registry:
    def __init__(self, host: str, authority: Authority) -> None:
        self.host, self.tls = host, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(authority.certificate)

    def register(self, subject: str, login: str | None) -> int:
        """Registers a schema that only this subject has, and returns its id. `login` is USER:PASSWORD."""
        headers = {"Content-Type": "application/json"}
        if login:
            headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        body = json.dumps({"schemaType": "JSON", "schema": json.dumps({"title": subject})})
        with closing(HTTPSConnection(self.host, 8081, timeout=PATIENCE, context=self.tls)) as connection:
            try:
                connection.request("POST", f"/subjects/{subject}/versions", body, headers)
            except OSError as error:
                raise Failure(f"{self.host}: {error}") from error
            response = connection.getresponse()
            if response.status != 200:
                raise Failure(f"{self.host}: status {response.status}: {response.read().decode()}")
            return int(json.load(response)["id"])
