#!/usr/bin/env python3
"""Compares Milena's verdicts on random certificates with those of Java and OpenSSL (Unix).

  chains     with Java's trust manager: a client's chain, and a server's with a trust store and with
             the system's certificates
  subjects   with Java's X500Principal: the user name of a client
  folders    with OpenSSL, which librdkafka uses: the files that the rdkafka package trusts in the
             folder of ssl.ca.location

It fails for each difference that the book does not list. It needs a JDK, OpenSSL 3, the packages in
requirements.txt, and first: cargo build -p milena-interop --example certificate_probe
"""

import argparse
import collections
import contextlib
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import x509

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
PROBE = (
    Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target")).resolve()
    / "debug/examples/certificate_probe"
)
BOOK = " ".join(
    word
    for page in ("security", "limits")
    for word in (REPOSITORY / f"docs/{page}.md").read_text().split()
)
REPORTED_MAX = 10

# The known differences for chains: Milena's verdict, a pattern for the place and the trait that
# cause it, and the words of the book.
LISTED_TRAITS = [
    ("refused", r"intermediate: purpose \w+", "an intermediate CA whose extendedKeyUsage lacks"),
    ("refused", "leaf: purpose any", "only `anyExtendedKeyUsage`"),
    (
        "refused",
        r"trusted CA: permits another \w+",
        "a name outside the nameConstraints of a CA in the trust store",
    ),
    ("refused", "[^,]+: permits its subjects", "nameConstraints for the subject"),
    (
        "refused",
        "trusted CA: version 1(, trusted CA: wrong issuer)?",
        "a trusted CA of version 1 that is not self-signed",
    ),
    (
        "refused",
        "trusted leaf: (expired|not yet valid)",
        "is in the trust store itself, but has expired or is not valid yet",
    ),
    (
        "ok",
        "leaf: version 1, intermediate: permits another host",
        "Java also applies them to the CN",
    ),
    (
        "ok",
        "leaf: permits another host, intermediate: permits this host",
        "nameConstraints in the peer's own certificate",
    ),
]
# The tags of ASN.1's string types, with their encodings.
STRING_TYPES = {
    12: "utf-8",
    18: "ascii",
    19: "latin-1",
    20: "latin-1",
    22: "latin-1",
    26: "ascii",
    27: "ascii",
    28: "utf-32-be",
    30: "utf-16-be",
}
UNIVERSAL_STRING = 28
BMP_STRING = 30
LONG_IDENTIFIER = "6983ffffffffffff7f"
PADDED_COMMON_NAME = "55048003"
# The first line has the attributes with a keyword. The second begins with title and emailAddress.
ATTRIBUTES = [
    *[x509.COMMON_NAME] * 6,
    "550406",
    "550407",
    "550408",
    "550409",
    "55040a",
    "55040b",
    "0992268993f22c640101",
    "0992268993f22c640119",
    "55040c",
    "2a864886f70d010901",
    LONG_IDENTIFIER,
    PADDED_COMMON_NAME,
]
WRONG_HASH = "0123abcd"
ALPHABETS = ["abAB01", "ab_*@&.-/'", 'a ,+"\\<>;#=', "a \0\t\n\r\x7f", "aüž😀"]


class Comparison:
    def __init__(self, seed, stack):
        self.random = random.Random(seed)
        self.stack = stack
        self.counts = collections.Counter()
        self.case = 0
        self.milena = self.start([PROBE])
        self.java = self.start(["java", "-XX:+UseSerialGC", HERE / "Oracle.java"])

    def start(self, command):
        """Returns a function that runs a check. Its result is `ok` with the user name, or `refused`
        with the reason.
        """
        environment = os.environ | {"SSL_CERT_FILE": "trusted.pem", "SSL_CERT_DIR": "missing"}
        process = self.stack.enter_context(
            subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
            )
        )

        def ask(check):
            print(check, file=process.stdin, flush=True)
            verdict, text = (
                process.stdout.readline()
                or sys.exit(f"{command[-1]} has ended in case {self.case}")
            ).split(" ", 1)
            return verdict, bytes.fromhex(text).decode() if verdict == "ok" else text.strip()

        return ask

    def ask_both(self, check, presented, trusted):
        Path("chain.pem").write_text("".join(presented))
        Path("trusted.pem").write_text(trusted)
        return self.milena(check), self.java(check)

    def count(self, results, details, listed=None):
        """`listed` is the book's wording for the difference, if this case is a known one."""
        outcome = (
            f"both {results[0][0]}"
            if agree(results)
            else f"listed: {listed}"
            if listed and listed in BOOK
            else "DIFFERENT"
        )
        self.counts[outcome] += 1
        if outcome == "DIFFERENT" and self.counts[outcome] <= REPORTED_MAX:
            print(
                f"case {self.case}: {details}\n  Milena: {results[0]}\n  reference: {results[1]}",
                flush=True,
            )


def agree(results):
    ours, theirs = results
    return ours == theirs or ours[0] == theirs[0] == "refused"


def shrink(items, compare):
    """Removes items as long as both sides still differ in the same direction. The rest is the cause
    of the difference.
    """
    verdicts = [verdict for verdict, _ in compare(items)]
    for index in range(len(items)):
        fewer = items[:index] + items[index + 1 :]
        results = compare(fewer)
        if not agree(results) and [verdict for verdict, _ in results] == verdicts:
            return shrink(fewer, compare)
    return items


def check_chain(run):
    length = run.random.choice([1, 2, 2, 3, 3, 4, 4])
    check = run.random.choice(["client", "server", "system"])
    trusted = run.random.choice([length - 1, run.random.randrange(length)])
    sent = max(1, run.random.choice([trusted, trusted, length, run.random.randrange(length)]))
    traits = [
        (run.random.randint(0, trusted), run.random.choice(list(x509.TRAITS)))
        for _ in range(run.random.randint(1, 3))
    ]
    places = (
        ["leaf", *["intermediate"] * (trusted - 1), "trusted CA"] if trusted else ["trusted leaf"]
    )

    def compare(traits):
        chain = x509.chain(
            [[trait for at, trait in traits if at == place] for place in range(length)]
        )
        return run.ask_both(check, chain[:sent], chain[trusted])

    if agree(results := compare(traits)):
        return run.count(results, None)
    traits = shrink(traits, compare)
    cause = ", ".join(f"{places[place]}: {trait}" for place, trait in sorted(traits))
    listed = [
        words
        for verdict, pattern, words in LISTED_TRAITS
        if verdict == results[0][0] and re.fullmatch(pattern, cause)
    ]
    run.count(
        compare(traits),
        f"{cause} ({check}, {sent} of {length} sent, number {trusted} trusted)",
        *listed[:1],
    )


def check_subject(run):
    def attribute():
        tag = run.random.choice([12, 12, 12, 19, 19, *STRING_TYPES])
        text = "".join(run.random.choices(run.random.choice(ALPHABETS), k=run.random.randrange(6)))
        return run.random.choice(ATTRIBUTES), tag, text.encode(STRING_TYPES[tag], "replace")

    def compare(attributes):
        parts = [[attribute for at, attribute in attributes if at == place] for place in range(3)]
        leaf, root = x509.chain([[], []], x509.name(filter(None, parts)) if attributes else None)
        return run.ask_both("client", [leaf], root)

    attributes = [(run.random.randrange(3), attribute()) for _ in range(run.random.randint(1, 3))]
    if agree(results := compare(attributes)):
        return run.count(results, None)
    attributes = shrink(attributes, compare)
    results = compare(attributes)
    run.count(
        results,
        attributes,
        subject_difference(*attributes[0][1], results[0]) if len(attributes) == 1 else None,
    )


def subject_difference(kind, tag, value, ours):
    """Returns the book's words if this attribute is known to give Milena's result."""
    verdict, user = ours
    if verdict == "refused":
        is_listed = tag == UNIVERSAL_STRING or kind == LONG_IDENTIFIER
        return is_listed and "a UniversalString, or an identifier with a number above 32 bits"
    if kind == PADDED_COMMON_NAME:
        return user.startswith("2.5.4.3=#") and "an identifier with padding"
    if "=#" in user:
        is_listed = tag == BMP_STRING or (tag != x509.UTF8 and not value.isascii())
        return is_listed and "strings that are neither ASCII nor UTF-8"
    return re.search(b"[\x01-\x1f\x7f]", value) and "its subject has control characters"


def check_folder(run):
    """An administrator adds, renames and deletes the file of a CA, and sometimes runs
    `openssl rehash`.
    """
    leaf, root = x509.chain([[], []])
    other = x509.chain([[], [], []])[-1]
    Path("chain.pem").write_text(leaf)
    shutil.rmtree("folder", ignore_errors=True)
    Path("folder/old").mkdir(parents=True)
    Path("folder/other.pem").write_text(other)
    Path("folder/ca.pem").write_text(root)
    for step in run.random.choices(
        ["rehash", "rehash", "rename", "copy", "delete"], k=run.random.randint(1, 4)
    ):
        files = sorted(file for file in Path("folder").iterdir() if file.is_file())
        if step == "rehash" or not files:
            subprocess.run(["openssl", "rehash", "folder"], capture_output=True)
            continue
        file = run.random.choice(files)
        names = [
            f"{file.name}.disabled",
            f"{file.name}~",
            f".{file.name}",
            f"old/{file.name}",
            f"{file.stem}.crt",
            f"{file.stem}.1",
        ]
        names += [file.name.upper(), f"{WRONG_HASH}.0"]
        if step != "delete":
            Path("folder", run.random.choice(names)).write_text(file.read_text())
        if step != "copy":
            file.unlink()
    openssl = subprocess.run(
        ["openssl", "verify", "-no-CAfile", "-no-CAstore", "-CApath", "folder", "chain.pem"],
        capture_output=True,
    )
    files = sorted(
        file.name
        for file in Path("folder").iterdir()
        if file.is_file() and file.read_text() == root
    )
    results = run.milena("folder"), ("refused" if openssl.returncode else "ok", "")
    run.count(
        results,
        f"the CA is in {files}",
        folder_difference(files, is_trusted_by_openssl=not openssl.returncode),
    )


def folder_difference(files, is_trusted_by_openssl):
    """Returns the book's words if Milena is known to disagree with OpenSSL about a CA that is in
    these files.
    """
    if not is_trusted_by_openssl:
        return (
            any(name.startswith(WRONG_HASH) for name in files)
            and "even if the hash is not that of its subject"
        )
    broken_links = [file for file in Path("folder").glob("*.[0-9]") if not file.exists()]
    successors = [f"{link.stem}.{int(link.suffix[1:]) + 1}" for link in broken_links]
    return (
        any(name in successors for name in files)
        and "If that file is a broken link, it does not go on"
    )


def main():
    checks = {"chains": check_chain, "subjects": check_subject, "folders": check_folder}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("kind", choices=checks)
    parser.add_argument("--cases", type=int, default=3_000)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        os.chdir(folder)
        Path("key.pem").write_text(x509.LEAF_KEY)
        Path("broker.pem").write_text(x509.chain([[]])[0] + x509.LEAF_KEY)
        run = Comparison(args.seed, stack)
        while run.case < args.cases:
            run.case += 1
            checks[args.kind](run)
    for outcome, count in sorted(run.counts.items()):
        print(f"{count:7}  {outcome}")
    print(f"{args.cases} {args.kind}, {run.counts['DIFFERENT']} unlisted differences")
    sys.exit(run.counts["DIFFERENT"] > 0 or run.counts["both ok"] == 0)


if __name__ == "__main__":
    main()
