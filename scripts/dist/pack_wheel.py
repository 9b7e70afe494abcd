"""Packs a program that is already built as a wheel: pack_wheel.py PROGRAM_FOLDER VERSION PLATFORM OUTPUT_FOLDER.

maturin would compile it again.
"""

import base64
import hashlib
import sys
import tomllib
import zipfile
from pathlib import Path

PROJECT = Path(__file__).parent / "python"


def contents(program: Path, version: str, tag: str) -> dict[str, bytes]:
    project = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]
    info = f"ottla-{version}.dist-info"
    files = {f"ottla/{file.name}": file.read_bytes() for file in (PROJECT / "ottla").iterdir() if file.is_file()}
    files[f"ottla-{version}.data/scripts/ottla"] = (program / "ottla").read_bytes()
    for licence in (program / "licenses").iterdir():
        files[f"{info}/licenses/{licence.name}"] = licence.read_bytes()
    files[f"{info}/METADATA"] = (
        f"Metadata-Version: 2.4\nName: ottla\nVersion: {version}\nSummary: {project['description']}\n"
        f"License-Expression: {project['license']}\nRequires-Python: {project['requires-python']}\n"
    ).encode()
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: ottla\nRoot-Is-Purelib: false\nTag: {tag}\n".encode()
    plugin = project["entry-points"]["pytest11"]["ottla"]
    files[f"{info}/entry_points.txt"] = f"[pytest11]\nottla = {plugin}\n".encode()
    record = f"{info}/RECORD,,\n"
    for name, data in sorted(files.items()):
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(data)}\n"
    return {**files, f"{info}/RECORD": record.encode()}


def main(program: str, version: str, platform: str, output: str) -> None:
    tag = f"py3-none-{platform}"
    with zipfile.ZipFile(Path(output, f"ottla-{version}-{tag}.whl"), "w") as wheel:
        for name, data in sorted(contents(Path(program), version, tag).items()):
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (0o100755 if "/scripts/" in name else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    main(*sys.argv[1:])
