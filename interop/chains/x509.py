"""Writes certificates byte by byte, because libraries refuse to make the odd ones."""

import ssl

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

BOOLEAN = 1
INTEGER = 2
BITS = 3
OCTETS = 4
OID = 6
UTF8 = 12
TIME = 24
SEQUENCE = 0x30
SET = 0x31
DNS_NAME = 0x82
EXPLICIT = 0xA0
COMMON_NAME = "550403"
EXTENSIONS = {
    "basicConstraints": "551d13",
    "keyUsage": "551d0f",
    "extendedKeyUsage": "551d25",
    "subjectAltName": "551d11",
    "nameConstraints": "551d1e",
    "unknown": "2a0304",
    "nsCertType": "6086480186f8420101",
}
CRITICAL = ["basicConstraints", "keyUsage", "nameConstraints", "unknown"]
KEYS = [ec.derive_private_key(secret, ec.SECP256R1()) for secret in range(1001, 1006)]
LEAF_KEY = KEYS[0].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def der(tag, *parts):
    content = b"".join(parts)
    length = len(content).to_bytes(1 if len(content) < 256 else 2, "big")
    return bytes([tag] if len(content) < 128 else [tag, 0x80 + len(length)]) + length + content


def oid(digits):
    return der(OID, bytes.fromhex(digits))


def name(parts):
    """Each part is a list of attributes, and each attribute has its identifier, its tag and its
    bytes.
    """
    return der(
        SEQUENCE,
        *(
            der(SET, *(der(SEQUENCE, oid(kind), der(tag, value)) for kind, tag, value in part))
            for part in parts
        ),
    )


def common_name(text):
    return name([[(COMMON_NAME, UTF8, text.encode())]])


def bits(byte):
    unused = (byte & -byte).bit_length() - 1
    return der(BITS, bytes([unused, byte]))


def purposes(*identifiers):
    return der(SEQUENCE, *map(oid, identifiers))


def permitted(general_name):
    return der(SEQUENCE, der(EXPLICIT, der(SEQUENCE, general_name)))


TRUE = der(BOOLEAN, b"\xff")
ECDSA_WITH_SHA256 = der(SEQUENCE, oid("2a8648ce3d040302"))
SERVER_AUTH = "2b06010505070301"
CLIENT_AUTH = "2b06010505070302"
MAIL = "2b06010505070304"
ANY_PURPOSE = "551d2500"
# The ways in which a certificate can differ from a plain one. Each can occur at each place of a
# chain.
TRAITS = {
    "version 1": {"version": 1},
    "expired": {"years": (2001, 2002)},
    "not yet valid": {"years": (2200, 2201)},
    "wrong signature": {"signer": KEYS[-1]},
    "wrong issuer": {"issuer": common_name("stranger")},
    "CA:TRUE": {"basicConstraints": der(SEQUENCE, TRUE)},
    "CA:FALSE": {"basicConstraints": der(SEQUENCE)},
    "no basicConstraints": {"basicConstraints": None},
    "path length 0": {"basicConstraints": der(SEQUENCE, TRUE, der(INTEGER, b"\0"))},
    "path length 1": {"basicConstraints": der(SEQUENCE, TRUE, der(INTEGER, b"\1"))},
    "key for signatures": {"keyUsage": bits(0x80)},
    "key for encryption": {"keyUsage": bits(0x20)},
    "key for certificates": {"keyUsage": bits(0x04)},
    "key for everything": {"keyUsage": bits(0xFE)},
    "purpose server": {"extendedKeyUsage": purposes(SERVER_AUTH)},
    "purpose client": {"extendedKeyUsage": purposes(CLIENT_AUTH)},
    "purpose mail": {"extendedKeyUsage": purposes(MAIL)},
    "purpose any": {"extendedKeyUsage": purposes(ANY_PURPOSE)},
    "both purposes": {"extendedKeyUsage": purposes(SERVER_AUTH, CLIENT_AUTH)},
    "Netscape's type server": {"nsCertType": bits(0x40)},
    "Netscape's type client": {"nsCertType": bits(0x80)},
    "unknown critical extension": {"unknown": der(SEQUENCE)},
    "permits this host": {"nameConstraints": permitted(der(DNS_NAME, b"localhost"))},
    "permits another host": {"nameConstraints": permitted(der(DNS_NAME, b"example.org"))},
    "permits its subjects": {"nameConstraints": permitted(der(EXPLICIT + 4, name([])))},
    "permits another subject": {
        "nameConstraints": permitted(der(EXPLICIT + 4, common_name("stranger")))
    },
}


def chain(traits, subject=None):
    """Returns a certificate in PEM for each list of traits, from the peer's own to the self-signed
    root.
    """
    names = [subject or common_name("localhost")] + [
        common_name(f"CA {place}") for place in range(1, len(traits))
    ]
    certificates = []
    for place, own_traits in enumerate(traits):
        above = min(place + 1, len(traits) - 1)
        fields = {
            "version": 3,
            "years": (2001, 2201),
            "issuer": names[above],
            "signer": KEYS[above],
        }
        fields |= {"subjectAltName": der(SEQUENCE, der(DNS_NAME, b"localhost"))} | TRAITS[
            "CA:TRUE" if place else "CA:FALSE"
        ]
        for trait in own_traits:
            fields |= TRAITS[trait]
        certificates.append(certificate(names[place], KEYS[place], fields))
    return certificates


def certificate(subject, key, fields):
    validity = der(SEQUENCE, *(der(TIME, b"%d0101000000Z" % year) for year in fields["years"]))
    public_key = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    parts = [
        der(INTEGER, b"\1"),
        ECDSA_WITH_SHA256,
        fields["issuer"],
        validity,
        subject,
        public_key,
    ]
    if fields["version"] == 3:
        present = [kind for kind in EXTENSIONS if fields.get(kind)]
        extensions = [
            der(
                SEQUENCE,
                oid(EXTENSIONS[kind]),
                TRUE if kind in CRITICAL else b"",
                der(OCTETS, fields[kind]),
            )
            for kind in present
        ]
        parts = [
            der(EXPLICIT, der(INTEGER, b"\2")),
            *parts,
            der(EXPLICIT + 3, der(SEQUENCE, *extensions)),
        ]
    signed = der(SEQUENCE, *parts)
    signature = fields["signer"].sign(signed, ec.ECDSA(hashes.SHA256()))
    return ssl.DER_cert_to_PEM_cert(
        der(SEQUENCE, signed, ECDSA_WITH_SHA256, der(BITS, b"\0", signature))
    )
