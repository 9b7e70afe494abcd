"""Stands in for the image and the container runtime: a read-only root with nothing but the program."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from sandbox import HOME, HOSTS
from support import run


class Image:
    def __init__(self, ottla: Path) -> None:
        self.ottla = ottla
        self.files = HOME / "image"
        for folder in ["etc", "proc"]:
            (self.files / folder).mkdir(parents=True)
        (self.files / "ottla").touch()
        os.link(HOSTS, self.files / "etc/hosts")
        # The real image's program is static. That of a development build needs its libraries.
        libraries = subprocess.run(["ldd", ottla], capture_output=True, text=True, check=False).stdout
        for library in re.findall(r"(/\S+) \(0x", libraries):
            copy = self.files / library.lstrip("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, copy)
        # Only the loader's cache leads to a library outside the standard folders, such as that of a newer GCC.
        shutil.copy("/etc/ld.so.cache", self.files / "etc")

    def entrypoint(self, network: str, user: int, group: int, mounts: list[tuple[Path, str, bool]]) -> list[str]:
        """Creates a container's root, and returns the command that runs the program in it, without capabilities.

        Each mount has a directory or a file, its path in the container, and whether it is read-only.
        """
        root = Path(tempfile.mkdtemp(prefix="root-", dir=HOME))
        shutil.copytree(self.files, root, copy_function=os.link, dirs_exist_ok=True)
        for source, path, _ in mounts:
            target = root / path.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                target.mkdir()
            else:
                target.touch()
        run("mount", "--bind", "-o", "ro", root, root)
        run("mount", "--bind", self.ottla, root / "ottla")
        run("mount", "--rbind", "/proc", root / "proc")
        for source, path, is_read_only in mounts:
            run("mount", "--bind", "-o", "ro" if is_read_only else "rw", source, root / path.lstrip("/"))
        enter = [f"{shutil.which('nsenter')}", f"--net=/run/netns/{network}"]
        confine = [f"{shutil.which('unshare')}", f"--map-user={user}", f"--map-group={group}", f"--root={root}"]
        return [*enter, *confine, "/ottla"]
