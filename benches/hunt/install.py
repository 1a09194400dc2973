"""Installs releases into a cache directory without root, from the registries that the machine is set up to use."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from catalogue import Release

DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# Written last, so that an interrupted installation is repeated. It describes what was installed.
STAMP = ".installed"
COMMAND_TIMEOUT = 1200


class InstallError(Exception):
    """A release is not available on this machine."""


def _run(*command: str | Path, cwd: Path | None = None) -> str:
    """Runs a command and returns its output."""
    try:
        result = subprocess.run(
            command, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_TIMEOUT
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise InstallError(f"cannot run {command[0]}: {error}") from error
    if result.returncode != 0:
        last_lines = (result.stderr or result.stdout).strip().splitlines()[-4:]
        raise InstallError(f"{Path(command[0]).name} failed: {' '.join(last_lines)}")
    return result.stdout


def _pip(release: Release, directory: Path) -> None:
    _run(sys.executable, "-m", "venv", directory)
    _run(directory / "bin/python", "-m", "pip", "install", "--no-cache-dir", *release.pip)


def _conda(release: Release, directory: Path) -> None:
    root = directory.parent / ".micromamba"
    options = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]
    # micromamba records its environments below the home directory, which the user may not have.
    micromamba = ["env", f"HOME={root}", "micromamba"] if not os.access(Path.home(), os.W_OK) else ["micromamba"]
    _run(*micromamba, "create", *options, "--root-prefix", root, "--prefix", directory, *release.conda)


def _debian_mirror() -> str:
    """Returns the address of the main Debian archive in the machine's own apt configuration."""
    mirrors = _run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian").split()
    if not mirrors:
        raise InstallError("apt knows no Debian mirror; add one to its sources and run apt-get update")
    return mirrors[0]


def _apt(release: Release, directory: Path) -> None:
    """Unpacks packages of any suite, with package lists of its own. Their dependencies are not installed."""
    state = directory.parent / ".apt" / release.suite
    (state / "lists/partial").mkdir(parents=True, exist_ok=True)
    (state / "sources.list").write_text(f"deb [signed-by={DEBIAN_KEYRING}] {_debian_mirror()} {release.suite} main\n")
    settings = [
        f"Dir::Etc::SourceList={state}/sources.list",
        "Dir::Etc::SourceParts=-",
        f"Dir::State::Lists={state}/lists",
        "Dir::State::Status=/dev/null",
        f"Dir::Cache={state}",
        "Acquire::Languages=none",
        "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false",
    ]
    apt_get = ["apt-get", "--quiet", *(f"--option={setting}" for setting in settings)]
    _run(*apt_get, "update", "--error-on=any")
    directory.mkdir()
    _run(*apt_get, "download", *release.apt, cwd=directory)
    for package in sorted(directory.glob("*.deb")):
        version = _run("dpkg-deb", "--field", package, "Version").strip()
        if not re.match(rf"(\d+:)?{re.escape(release.version)}\b", version):
            raise InstallError(f"Debian {release.suite} now has {version}, not {release.version}")
        _run("dpkg-deb", "--extract", package, directory)
        package.unlink()


def install(name: str, release: Release, cache: Path) -> Path:
    """Returns the binary of a release, after installing it in `cache` if necessary."""
    directory = cache / name
    stamp = directory / STAMP
    try:
        is_new = not stamp.exists() or stamp.read_text() != repr(release)
        if is_new:
            cache.mkdir(parents=True, exist_ok=True)
            if directory.exists():
                shutil.rmtree(directory)
            (_pip if release.pip else _conda if release.conda else _apt)(release, directory)
        binary = next(directory.glob(release.binary), None)
        if binary is None:
            raise InstallError(f"its packages have no {release.binary}")
        if is_new:
            # Wheels do not keep the mode of data files.
            binary.chmod(0o755)
            stamp.write_text(repr(release))
    except OSError as error:
        raise InstallError(str(error)) from error
    return binary
