# SPDX-License-Identifier: Apache-2.0
# deploy/packaging/rpm/build defines `weft_version`, and `bundle`, a directory with the finished
# files.

# The programs are already stripped, and may be for another architecture.
%global __os_install_post %{nil}
%global _build_id_links none
# These make the package reproducible.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: weft
Version: %{weft_version}
Release: 1
Summary: Network for containers across machines
License: GPL-3.0-or-later
# The bundled libraries are private, and must not satisfy another package's dependencies.
AutoReqProv: no

%description
Weft connects the containers of Docker, podman and other runtimes across
machines, over VXLAN or WireGuard. It assigns addresses and DNS names and
enforces network policies, and it needs no database.

%install
mkdir -p %{buildroot}
cp -r "%{bundle}" %{buildroot}/usr
install -D -m 644 "%{bundle}/share/weft/weft.xml" %{buildroot}/usr/lib/firewalld/services/weft.xml

%pre
# systemd and the shell prefer /usr/local, so this package's programs would never run.
if [ -e /usr/local/sbin/weftd ]; then
	echo "weft: /usr/local/sbin/weftd would hide this package's file -> not installed." \
		"First run /usr/local/lib/weft/uninstall; settings and containers are kept." >&2
	exit 1
fi

%post
/usr/lib/weft/activate

%preun
# The argument is the number of versions that remain, so it is 1 during an upgrade.
if [ "$1" -eq 0 ]; then
	/usr/libexec/weft-host keep-firewalld-service
	/usr/lib/weft/deactivate
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%files
/usr/bin/*
/usr/sbin/*
/usr/lib/weft
/usr/lib/firewalld/services/*
/usr/lib/systemd/*/*
/usr/lib/sysusers.d/*
/usr/libexec/*/weft
/usr/libexec/weft-host
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/man/*/*
/usr/share/doc/weft
/usr/share/weft
