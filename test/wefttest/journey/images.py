# SPDX-License-Identifier: Apache-2.0
"""There is no registry here, so the images of Redis and nginx are made from Debian's programs."""

import re
import shutil
import subprocess

import pytest

from weftbuild import archive, libraries
from wefttest.kube import conda

APPLETS = ("httpd", "nc", "seq", "sh", "tr", "wget")
# Debian's redis-server is a link to redis-check-rdb.
IMAGES = {"redis": {"/bin/redis-server": "redis-check-rdb", "/bin/redis-cli": "redis-cli"},
          "nginx": {"/bin/nginx": "nginx"}}
FOR_NGINX = {"/etc/passwd": "/usr/share/base-passwd/passwd.master",
             "/etc/group": "/usr/share/base-passwd/group.master",
             **dict.fromkeys(("/var/lib/nginx/x", "/var/log/nginx/x", "/run/x"), __file__)}


def files_for(programs):
    """From {path in the image: name on this machine}."""
    files = dict(FOR_NGINX)
    for target, program in programs.items():
        source = files[target] = shutil.which(program) or pytest.skip(f"{program} is not installed")
        needed = subprocess.run(["ldd", source], text=True, capture_output=True).stdout
        files.update({path: path for path in re.findall(r"(/\S+) \(", needed)})
    return files


def write_image(path, name):
    archive.write_image(path, f"docker.io/library/{name}:latest", files_for(IMAGES[name]), {})


def write_proxy(path, name):
    """Caddy, nginx, HAProxy or Traefik, which start as in their makers' images."""
    # Traefik needs the loader but no library, and then ldd does not name the loader.
    files = {path: path for path in libraries.needed_by(["/bin/true"])}
    if name == "caddy":
        files |= files_for({"/bin/caddy": name}) | {"/usr/share/caddy/index.html": b"Caddy works\n"}
        how = {"command": "caddy run --config /etc/caddy/Caddyfile --adapter caddyfile".split(),
               "environment": [archive.PATH, "XDG_DATA_HOME=/data"]}
    elif name == "nginx":
        files |= files_for(IMAGES[name]) | {
            "/etc/nginx/nginx.conf": b"events {} http { include /etc/nginx/conf.d/*.conf; }\n"}
        how = {"command": ["nginx", "-g", "daemon off;"]}
    elif name == "haproxy":
        files |= files_for({"/bin/haproxy": name})
        how = {"command": "haproxy -W -db -f /usr/local/etc/haproxy/haproxy.cfg".split(),
               "user": "99"}
    else:
        files |= files_for({"/bin/traefik": f"{conda.programs(name, conda.TRAEFIK)}/{name}"})
        how = {"entrypoint": ["/bin/traefik"]}
    archive.write_image(path, f"docker.io/library/{name}:latest", files, {}, **how)
    return path


def write_servers(path, relay):
    """The image `servers` has dnsmasq, and an OpenSMTPD that passes all mail on to `relay`."""
    users = [("root", 0), ("opensmtpd", 101), ("opensmtpq", 102)]
    files = files_for({"/bin/smtpd": "smtpd", "/bin/dnsmasq": "dnsmasq"}) | {
        "/etc/passwd": "".join(f"{name}:x:{n}:{n}::/var/lib/opensmtpd/empty:/bin/false\n"
                               for name, n in users).encode(),
        "/etc/group": "".join(f"{name}:x:{n}:\n" for name, n in users).encode(),
        "/etc/mailname": b"mail.example.com\n",
        "/etc/ssl/certs/ca-certificates.crt": "/etc/ssl/certs/ca-certificates.crt",
        "/etc/smtpd.conf": f"""listen on 0.0.0.0
                               action out relay host smtp+notls://{relay}
                               match from any for any action out\n""".encode()}
    archive.write_image(path, "docker.io/library/servers:latest", files, {"/var/run": "/run"},
                        {"/var/lib/opensmtpd/empty": 0o755, "/var/spool": 0o755})
    return path


def write_busybox(path):
    archive.write_image(path, "docker.io/library/busybox:latest",
                        {"/bin/busybox": shutil.which("busybox")},
                        {f"/bin/{name}": "busybox" for name in APPLETS})
    return path
