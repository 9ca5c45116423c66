"""Certificates for NBD over TLS."""

from .commands import Command


class Authority:
    """An authority in the directory `pki`, with certificates for the server `localhost` and the client `alice`."""

    def __init__(self, workspace):
        self.workspace, self.pki = workspace, workspace / "pki"
        self.openssl = Command(workspace, "openssl")
        self.pki.mkdir()
        (self.pki / "index.txt").touch()
        (workspace / "ca.conf").write_text("[ca]\ndefault_ca=test\n[test]\ndatabase=pki/index.txt\ndefault_md=sha256\n")
        self.ca = self.openssl.extended(
            "ca", "-config", "ca.conf", "-cert", "pki/ca-cert.pem", "-keyfile", "pki/ca-key.pem"
        )
        self._request("ca", "authority", "-x509", "-days", 2, "-out", "pki/ca-cert.pem")
        self._issue("server", "localhost")
        self._issue("client", "alice")

    def _request(self, role, name, *options):
        self.openssl(
            "req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}", "-keyout", f"pki/{role}-key.pem", *options
        )

    def _issue(self, role, name):
        self._request(role, name, "-out", "request")
        (self.workspace / "extensions").write_text(
            f"subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage={role}Auth"
        )
        authority = ("-CA", "pki/ca-cert.pem", "-CAkey", "pki/ca-key.pem", "-CAcreateserial", "-days", 2)
        self.openssl(
            "x509", "-req", "-in", "request", *authority, "-extfile", "extensions", "-out", f"pki/{role}-cert.pem"
        )
