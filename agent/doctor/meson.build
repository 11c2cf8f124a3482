# SPDX-License-Identifier: Apache-2.0
# The host checks of `weftctl doctor`. They read the agent's settings, and inspect the machine
# through io/.
doctor_sources = files(
	'check_agent.c',
	'check_containers.c',
	'check_files.c',
	'check_kernel.c',
	'check_nic.c',
	'check_other_cni.c',
	'check_paths.c',
	'check_pods.c',
	'check_routing.c',
	'collect.c',
	'context.c',
	'doctor.c',
	'kube_proxy.c',
	'service.c',
	'watch.c',
)
# If NetworkManager or systemd-networkd manages Weft's interfaces, the doctor suggests a command
# that writes the same configuration file that the package installs. To build that command, turn
# each line of the file into a quoted shell word.
manager_lines = []
foreach name, file : {'NETWORKMANAGER': 'weft.conf', 'NETWORKD': '00-weft.network'}
	words = []
	foreach line : fs.read('../../deploy/packaging/unmanaged' / file).split('\n')
		if line != '' and not line.startswith('#')
			# Split the string after each '?', because clang rejects ??' as a trigraph.
			words += '\'@0@\''.format(line.replace('?', '?""'))
		endif
	endforeach
	manager_lines += '-D@0@_LINES="@1@"'.format(name, ' '.join(words))
endforeach
doctor_lib = static_library('doctor', doctor_sources,
	include_directories: include_directories('../../rooms/doctor'),
	c_args: manager_lines,
	link_with: [config_lib, io_lib],
	dependencies: [log_dep, base_dep, proto_local, cjson, libmnl, libnftnl],
	implicit_include_directories: false)
