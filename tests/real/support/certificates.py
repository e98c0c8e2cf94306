"""Makes certificates for tests, with the program openssl.

    authority = Authority(directory)
    Node(binary, directory, flags=authority.flags(authority.issue("node")))
"""

import os

from harness import require, run

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


def openssl(*words):
    done = run(["openssl", *words])
    require(done.returncode == 0, f"openssl {words}: {done.stderr}")


class Authority:
    def __init__(self, directory, name="authority", days=30):
        self.directory, self.name = directory, name
        self.certificate, self.key, self.config = (os.path.join(directory, f"{name}.{end}")
                                                   for end in ("crt", "key", "cnf"))
        openssl("req", "-x509", *NEW_KEY, "-subj", f"/CN={name}", "-addext", "keyUsage=keyCertSign",
                "-days", str(days), "-keyout", self.key, "-out", self.certificate)
        open(f"{self.config}.index", "w").close()
        with open(self.config, "w") as config:
            config.write(f"[ca]\ndefault_ca = own\n[own]\ndatabase = {self.config}.index\nunique_subject = no\n"
                         f"serial = {self.config}.serial\nnew_certs_dir = {directory}\ndefault_md = sha256\n"
                         "copy_extensions = copy\npolicy = names\n[names]\ncommonName = supplied\n")

    def issue(self, name, hosts="IP:127.0.0.1", usage="serverAuth,clientAuth", validity=("-days", "29")):
        """Returns the paths of a new certificate and of its key."""
        certificate, key, request = (os.path.join(self.directory, f"{name}.{end}") for end in ("crt", "key", "csr"))
        openssl("req", *NEW_KEY, "-subj", f"/CN={name}", "-addext", f"subjectAltName={hosts}",
                "-addext", f"extendedKeyUsage={usage}", "-keyout", key, "-out", request)
        self._sign(request, certificate, validity)
        return certificate, key

    def certify(self, other, name, validity):
        """Returns the path of a new certificate that makes the authority `other` an intermediate of this one."""
        certificate, request = (os.path.join(self.directory, f"{name}.{end}") for end in ("crt", "csr"))
        openssl("req", "-new", "-key", other.key, "-subj", f"/CN={other.name}", "-out", request,
                "-addext", "basicConstraints=critical,CA:true", "-addext", "keyUsage=keyCertSign")
        self._sign(request, certificate, validity)
        return certificate

    def _sign(self, request, certificate, validity):
        openssl("ca", "-batch", "-notext", "-rand_serial", "-config", self.config, "-cert", self.certificate,
                "-keyfile", self.key, *validity, "-in", request, "-out", certificate)

    def flags(self, issued):
        """For a node or a tool."""
        return ["--tls-cert", issued[0], "--tls-key", issued[1], "--tls-ca", self.certificate]
