# SPDX-License-Identifier: Apache-2.0
"""deploy/packaging/install-packages lists and asks, removes no package and starts no server.

apt and dpkg are real. They run in a mount namespace, with an empty database and a few packages made
here. systemctl is a fake that writes down what it is asked."""

import ctypes
import os
import pty
import shutil
import subprocess
import tempfile

import pytest

from wefttest import lint

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.story]

CLONE_NEWNS = 0x20000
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
            lint.run("dpkg-deb", "-Znone", "--build", top, f"/mnt/repository/{name}.deb",
                     cwd="/")
    lint.run("sh", "-c", "dpkg-scanpackages . >Packages", cwd="/mnt/repository")
    lint.run("sh", "-c", "apt-get update && apt-get install -y owners", cwd="/")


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
    return lint.run("dpkg-query", "-W", "-f", "${Package} ", cwd="/").split()


@pytest.fixture(scope="module", autouse=True)
def machine():
    """Moves this process, which serves only this file, into a mount namespace of its own."""
    if not shutil.which("dpkg-scanpackages"):
        pytest.skip("they need Debian's apt and dpkg-dev")
    script = lint.read("deploy/packaging/install-packages")
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["sh", "-ec", SETUP], input=script, text=True, check=True)
    os.environ.update(WEFT_TOOLS_CACHE="/mnt/cache", TMPDIR="/mnt")
    write(LIST, PURPOSES)
    make_repository()


def test_it_asks_on_a_terminal():
    code, said = install("serve", typed="n\n")
    assert code == 1 and all(word in said for word in ("server", "library", "[Y/n]"))


def test_a_user_is_sent_to_sudo():
    code, said = install("serve", user=65534)
    assert code == 1 and "sudo" in said


def test_it_removes_no_package():
    assert install("replace")[0] == 1


def test_an_unknown_purpose_is_refused():
    assert install("serve", "misspelt")[0] == 2


def test_without_dpkg_it_names_the_packages():
    code, said = install("serve", env={**os.environ, "PATH": "/mnt/without-dpkg"})
    assert code == 0 and "absent" in said


def test_the_refusals_installed_nothing():
    assert installed() == ["owners"]


def test_it_installs_and_unpacks():
    assert install("serve", typed="\n")[0] == 0
    assert install("run")[0] == 0
    assert installed() == ["library", "owners", "server"]
    assert lint.run(install("--path")[1].strip() + "/runtime", cwd="/") == "unpacked\n"
    assert install("serve", "run", user=65534) == (0, ""), "with nothing missing"


def test_it_started_no_server():
    assert "start" not in lint.read(ASKED)
    assert not os.path.exists(POLICY)
    lint.run("apt-get", "install", "-y", "--reinstall", "server", cwd="/")
    assert "start" in lint.read(ASKED), "this test cannot see a server start"
