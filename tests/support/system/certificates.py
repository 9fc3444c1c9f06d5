"""Certificates for servers on loopback."""

import datetime
import ipaddress
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID


def write_certificate(folder: Path, *names: str) -> Path:
    """Write a certificate for 127.0.0.1 and `names`, with its key, to one file. Clients can trust that file."""
    key = ec.generate_private_key(ec.SECP256R1())
    certificate = _begin("Parsegate tests", "Parsegate tests", key, _hosts(*names)).sign(key, hashes.SHA256())
    return _write(folder / "certificate.pem", key, certificate)


def write_company_certificates(folder: Path) -> tuple[Path, Path]:
    """Write a CA that ignores RFC 5280, as many companies' do, and its certificate for 127.0.0.1."""
    ca_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    ca = _begin("Company", "Company", ca_key, x509.BasicConstraints(ca=True, path_length=None))
    certificate = _begin("Parsegate tests", "Company", key, _hosts())
    return (
        _write(folder / "ca.pem", ca_key, ca.sign(ca_key, hashes.SHA256())),
        _write(folder / "issued.pem", key, certificate.sign(ca_key, hashes.SHA256())),
    )


def _hosts(*names: str) -> x509.SubjectAlternativeName:
    return x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1")), *map(x509.DNSName, names)])


def _begin(subject: str, issuer: str, key, extension) -> x509.CertificateBuilder:
    now = datetime.datetime.now(datetime.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject)]))
        .issuer_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, issuer)]))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(hours=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(extension, critical=False)
    )


def _write(path: Path, key, certificate: x509.Certificate) -> Path:
    path.write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        + certificate.public_bytes(serialization.Encoding.PEM)
    )
    return path


def server_context(certificate: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    return context
