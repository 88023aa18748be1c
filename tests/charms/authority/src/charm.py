"""A certificate authority. Canonical's library reads the requests and writes the databag."""

import socket
from datetime import datetime, timedelta, timezone
from pathlib import Path

import ops
from charmlibs.interfaces import tls_certificates as tls
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

# The CA's key, then its certificate.
CA_FILE = Path("/var/lib/authority/ca.pem")
CA_VALIDITY = timedelta(days=3650)


def create_ca(name: str, is_intermediate: bool) -> None:
    key = tls.PrivateKey.generate()
    root = tls.CertificateRequestAttributes(common_name=f"{name} root")
    ca = tls.Certificate.generate_self_signed_ca(root, key, CA_VALIDITY)
    if is_intermediate:
        root_key, key = key, tls.PrivateKey.generate()
        request = tls.CertificateSigningRequest.generate(tls.CertificateRequestAttributes(common_name=name), key)
        ca = request.sign(ca, root_key, CA_VALIDITY, is_ca=True)
    CA_FILE.parent.mkdir(mode=0o700, exist_ok=True)
    new = CA_FILE.with_suffix(".new")
    new.write_text(f"{key}\n{ca}\n")
    new.replace(CA_FILE)


def sign_like_vault(request: tls.CertificateSigningRequest, validity: timedelta) -> tls.Certificate:
    """Vault takes only the key and the names from a request, and starts the validity 30 s in the past."""
    key = serialization.load_pem_private_key(CA_FILE.read_bytes(), password=None)
    assert isinstance(key, rsa.RSAPrivateKey)
    asked = x509.load_pem_x509_csr(request.raw.encode())
    now = datetime.now(timezone.utc)
    builder = x509.CertificateBuilder(
        issuer_name=x509.load_pem_x509_certificate(CA_FILE.read_bytes()).subject,
        subject_name=x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, request.common_name)]),
        public_key=asked.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(seconds=30),
        not_valid_after=now + validity,
    )
    usage = x509.KeyUsage(
        digital_signature=True, key_encipherment=True, key_agreement=True, content_commitment=False,
        data_encipherment=False, key_cert_sign=False, crl_sign=False, encipher_only=False, decipher_only=False,
    )  # fmt: skip
    builder = builder.add_extension(usage, critical=True)
    for extension in (
        x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]),
        x509.SubjectKeyIdentifier.from_public_key(asked.public_key()),
        x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()),
        *(found.value for found in asked.extensions if isinstance(found.value, x509.SubjectAlternativeName)),
    ):
        builder = builder.add_extension(extension, critical=False)
    return tls.Certificate(x509_object=builder.sign(key, hashes.SHA256()))


def sign(request: tls.RequirerCertificateRequest, validity: timedelta) -> tls.ProviderCertificate:
    text, asked = CA_FILE.read_text(), request.certificate_signing_request
    ca, parsed = tls.Certificate.from_string(text), x509.load_pem_x509_certificate(text.encode())
    if parsed.issuer == parsed.subject:
        leaf = asked.sign(ca, tls.PrivateKey.from_string(text), validity, is_ca=request.is_ca)
    else:
        leaf = sign_like_vault(asked, validity)
    return tls.ProviderCertificate(request.relation_id, leaf, asked, ca, chain=[leaf, ca])


def vaults_refusal(request: tls.RequirerCertificateRequest) -> tls.ProviderCertificateError | None:
    """The Vault charms leave their role's key type at Vault's default, and pass on Vault's error as the reason."""
    key = x509.load_pem_x509_csr(request.certificate_signing_request.raw.encode()).public_key()
    if not isinstance(key, rsa.RSAPublicKey):
        cause = "role requires keys of type rsa"
    elif key.key_size < 2048:
        cause = f"role requires a minimum of a 2048-bit key, but CSR's key is {key.key_size} bits"
    else:
        return None
    code = tls.CertificateRequestErrorCode.OTHER
    error = tls.CertificateError(
        code=code,
        name=code.name,
        message="Vault PKI role rejected the certificate request.",
        reason=f"{cause}, on post https://{socket.gethostname()}:8200/v1/charm-pki/sign/charm-pki",
        provider="vault-pki",
    )
    return tls.ProviderCertificateError(request.relation_id, request.certificate_signing_request, error)


class Authority(ops.CharmBase):
    def __init__(self, framework: ops.Framework) -> None:
        super().__init__(framework)
        self.certificates = tls.TLSCertificatesProvidesV4(self, "certificates")
        for event in (self.on.config_changed, self.on.update_status, self.on["certificates"].relation_changed):
            framework.observe(event, self.answer)
        framework.observe(self.on["new-ca"].action, self.replace_ca)
        framework.observe(self.on["renew-ca"].action, self.renew_ca)

    def renew_ca(self, _: ops.ActionEvent) -> None:
        create_ca(self.app.name, bool(self.config["intermediate"]))

    def replace_ca(self, event: ops.ActionEvent) -> None:
        CA_FILE.unlink()
        self.certificates.revoke_all_certificates()
        self.answer(event)

    def answer(self, _: ops.EventBase) -> None:
        if not CA_FILE.exists():
            create_ca(self.app.name, bool(self.config["intermediate"]))
        refused = 0
        for request in self.certificates.get_outstanding_certificate_requests():
            refusal = vaults_refusal(request) if self.config["rsa-only"] else None
            if refusal is None:
                validity = timedelta(seconds=int(self.config["validity"]))
                self.certificates.set_relation_certificate(sign(request, validity))
                continue
            refused += 1
            if self.config["report-errors"]:
                self.certificates.set_relation_error(refusal)
        signed = len(self.certificates.get_issued_certificates())
        self.unit.status = ops.ActiveStatus(f"{signed} certificates, {refused} refused")


ops.main(Authority)
