# SPDX-License-Identifier: Apache-2.0
# Installs the systemd units, settings, shell completions and man pages. The settings always go into
# /etc, whatever the prefix, because the units and administrators expect them there.
prefix = get_option('prefix')
units = ['weftd.service', 'weft-etcd.service', 'weft-docker.service', 'weft-dns.service',
	'weft-resolved.service']
foreach unit : units + (has_fast ? ['weft-fast.service'] : [])
	configure_file(
		input: 'systemd' / unit + '.in',
		output: unit,
		configuration: {
			'sbindir': prefix / get_option('sbindir'),
			'libexecdir': prefix / get_option('libexecdir'),
			'bindir': prefix / get_option('bindir'),
		},
		install: true,
		install_dir: prefix / 'lib/systemd/system')
endforeach
install_data('systemd/weft-docker.socket', install_dir: prefix / 'lib/systemd/system')
install_data('openrc', install_dir: get_option('datadir') / 'weft')
install_data('weft-host', install_dir: get_option('libexecdir'))
install_data('systemd/sysusers.conf', rename: 'weft.conf', install_dir: prefix / 'lib/sysusers.d')
meson.add_install_script('systemd/install-conf', files('systemd/weftd.conf'))

# NetworkManager does not read /usr/local, so its file is installed only if the prefix is /usr.
# Otherwise, `weftctl doctor` suggests a command that writes it to /etc.
install_data('unmanaged/00-weft.network', install_dir: prefix / 'lib/systemd/network')
if prefix == '/usr'
	install_data('unmanaged/weft.conf', install_dir: prefix / 'lib/NetworkManager/conf.d')
endif

# ufw and firewalld do not read /usr/local. Unless the prefix is /usr, the operator has to copy
# their files from share/weft.
install_data('../firewalls/weft.ufw', '../firewalls/weft.xml',
	install_dir: get_option('datadir') / 'weft')
if prefix == '/usr'
	install_data('../firewalls/weft.ufw', rename: 'weft',
		install_dir: '/etc/ufw/applications.d')
	install_data('../firewalls/weft.xml', install_dir: prefix / 'lib/firewalld/services')
endif

# bash and fish need a completion file named after each command. zsh needs only one file, whose
# first line lists the commands.
datadir = get_option('datadir')
foreach program : ['weftctl', 'weftd']
	install_data('completion/weft.bash', rename: program,
		install_dir: datadir / 'bash-completion/completions')
	install_data('completion/weft.fish', rename: program + '.fish',
		install_dir: datadir / 'fish/vendor_completions.d')
endforeach
install_data('completion/weft.zsh', rename: '_weft', install_dir: datadir / 'zsh/site-functions')

# The man pages include the programs' --help output, so a cross build needs an emulator for them.
scdoc = find_program('scdoc', native: true, required: false)
emulator = meson.is_cross_build() ? find_program('exe_wrapper', required: false) : []
if scdoc.found() and (not meson.is_cross_build() or emulator.found())
	manuals = ['weftctl.8', 'weftd.8', 'weftd.conf.5', 'weft-etcd.8', 'weft-helper.8',
		'weft-docker.8', 'weft-dns.8']
	foreach page : manuals + (has_fast ? ['weft-fast.8'] : [])
		custom_target(page,
			input: 'man' / page + '.scd',
			output: page,
			command: [files('man/write'), scdoc, '@INPUT@', meson.project_version(),
				weftctl, weftd, emulator],
			depend_files: 'man/helptext.py',
			capture: true,
			install: true,
			install_dir: get_option('mandir') / 'man' + page.split('.')[-1])
	endforeach
endif
