# SPDX-License-Identifier: Apache-2.0
plugin_include = include_directories('../../rooms/plugin')
plugin_dep = declare_dependency(
	link_with: static_library('plugin', 'client.c', '../../cni-shim/talk.c',
		'../../cni-shim/netns.c', '../../cni-shim/host_veth.c',
		include_directories: plugin_include,
		dependencies: wire_dep,
		implicit_include_directories: false),
	include_directories: plugin_include,
	dependencies: wire_dep,
	link_args: '-Wl,--gc-sections')

# netavark takes the name of the file as the name of the driver.
weft_netavark = executable('weft', 'netavark.c', 'subnet.c',
	dependencies: [plugin_dep, io_dep],
	link_with: version_lib,
	link_args: '-Wl,-u,weft_version_text', # keeps the version and FORTIFY marker for 'strings'
	implicit_include_directories: false,
	install: true,
	install_dir: get_option('libexecdir') / 'netavark')

weft_docker = executable('weft-docker', 'docker_main.c', 'docker.c', 'docker_api.c',
	'docker_asker.c', 'docker_mounts.c', 'docker_network.c', 'docker_notes.c',
	'docker_ports.c', 'docker_sweep.c', 'sandbox.c', 'sandbox_dns.c', 'subnet.c',
	dependencies: [plugin_dep, io_dep],
	link_with: version_lib,
	implicit_include_directories: false,
	install: true,
	install_dir: get_option('sbindir'))
