# SPDX-License-Identifier: Apache-2.0
"""deploy/install-packages lists and asks, removes no package and starts no server.

apt and dpkg are real. They run in a mount namespace, with an empty database and a few packages made
here. systemctl is a fake that writes down what it is asked."""

import os
import pty
import shutil
import subprocess
import sys
import tempfile

import pytest

from wefttest import lint
from wefttest.context import SKIP

pytestmark = [pytest.mark.root, pytest.mark.ci]

POLICY, ASKED, LIST = "/usr/sbin/policy-rc.d", "/mnt/asked", "/mnt/deploy/packages"
INSTALL = "/mnt/deploy/install-packages"
SETUP = f"""
mount -t tmpfs test /mnt
mkdir /mnt/upper /mnt/spare /mnt/repository /mnt/deploy /mnt/without-dpkg
cat >{INSTALL}; chmod 755 {INSTALL}
mount -t overlay -o lowerdir=/usr/sbin,upperdir=/mnt/upper,workdir=/mnt/spare test /usr/sbin
rm -f {POLICY}
printf '#!/bin/sh\\necho "$*" >>{ASKED}; echo enabled\\n' >/usr/sbin/systemctl
chmod 755 /usr/sbin/systemctl
for top in /etc/apt /etc/dpkg /var/lib/dpkg /var/lib/apt /var/cache /var/log; do
	mount -t tmpfs -o mode=755 test $top
done
mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt
touch /var/lib/dpkg/status {ASKED}
echo 'deb [trusted=yes] copy:/mnt/repository ./' >/etc/apt/sources.list
for name in awk cut dirname fold; do ln -s "$(command -v $name)" /mnt/without-dpkg; done
"""
START = "#!/bin/sh\ndeb-systemd-invoke start server.service\n"
PACKAGES = {  # name: (more control fields, its executable files)
    "owners": ("", {}),
    "library": ("", {}),
    "server": ("Depends: library\n", {"DEBIAN/postinst": START}),
    "rival": ("Conflicts: owners\n", {}),
    "runtime": ("Conflicts: owners\n", {"usr/sbin/runtime": "#!/bin/sh\necho unpacked\n"}),
}
PURPOSES = "serve absent|server\nreplace rival\nrun runtime unpack\n"


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="ascii") as f:
        f.write(text)
    os.chmod(path, 0o755)


def make_repository():
    for name, (fields, files) in PACKAGES.items():
        control = (f"Package: {name}\nVersion: 1\nArchitecture: all\nMaintainer: test\n"
                   f"Description: test\n{fields}")
        with tempfile.TemporaryDirectory() as top:
            for path, text in {"DEBIAN/control": control, **files}.items():
                write(f"{top}/{path}", text)
            lint.must("dpkg-deb", "-Znone", "--build", top, f"/mnt/repository/{name}.deb",
                          cwd="/")
    lint.must("sh", "-c", "dpkg-scanpackages . >Packages", cwd="/mnt/repository")
    lint.must("sh", "-c", "apt-get update && apt-get install -y owners", cwd="/")


def install(*argv, typed=None, **how):
    """(exit code, what it said). With `typed`, its input is a terminal."""
    ours, theirs = pty.openpty()
    os.write(ours, (typed or "").encode())
    done = subprocess.run([INSTALL, *argv], stdin=theirs if typed else subprocess.DEVNULL,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                          **how)
    print(f"$ install-packages {' '.join(argv)}\n{done.stdout}")
    return done.returncode, done.stdout


def installed():
    return lint.must("dpkg-query", "-W", "-f", "${Package} ", cwd="/").split()


def check_refusals():
    code, said = install("serve", typed="n\n")
    assert code == 1 and all(word in said for word in ("server", "library", "[Y/n]")), "no question"
    code, said = install("serve", user=65534)
    assert code == 1 and "sudo" in said, "a user is not told what to run"
    assert install("replace")[0] == 1, "exit code when a package would be removed"
    assert install("serve", "misspelt")[0] == 2, "exit code for an unknown purpose"
    code, said = install("serve", env={**os.environ, "PATH": "/mnt/without-dpkg"})
    assert code == 0 and "no dpkg" in said and "absent" in said, "without dpkg it does not go on"
    assert installed() == ["owners"], "packages after the refusals"


def check_installing():
    assert install("serve", typed="\n")[0] == 0, "exit code after Enter"
    assert install("run")[0] == 0, "exit code without a terminal"
    assert installed() == ["library", "owners", "server"], "packages"
    assert lint.must(install("--path")[1].strip() + "/runtime", cwd="/") == "unpacked\n", (
        "the unpacked program")
    assert install("serve", "run", user=65534) == (0, ""), "with nothing missing"
    assert "start" not in lint.read(ASKED), "a server was started"
    assert not os.path.exists(POLICY), f"{POLICY} is left behind"
    lint.must("apt-get", "install", "-y", "--reinstall", "server", cwd="/")
    assert "start" in lint.read(ASKED), "this test cannot see a server start"


def main():
    if os.getuid() != 0 or not shutil.which("dpkg-scanpackages"):
        print("this needs root, and Debian's apt and dpkg-dev")
        return SKIP
    if [] != ["--inside"]:
        return subprocess.run(["unshare", "--mount", sys.executable, "-B", __file__, "--inside"],
                              check=False).returncode
    subprocess.run(["sh", "-ec", SETUP], input=lint.read("deploy/install-packages"), text=True,
                   check=True)
    os.environ.update(WEFT_TOOLS_CACHE="/mnt/cache", TMPDIR="/mnt")
    write(LIST, PURPOSES)
    make_repository()
    check_refusals()
    check_installing()
    return 0


def test_installer():
    assert not main()
