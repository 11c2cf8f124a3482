# SPDX-License-Identifier: Apache-2.0
dns_include = include_directories('../../rooms/dns')
dns_dep = declare_dependency(
	link_with: static_library('dns', 'answer.c', 'table.c',
		include_directories: dns_include,
		implicit_include_directories: false),
	include_directories: dns_include,
	dependencies: [base_dep, cc.find_library('resolv')])

weft_dns = executable('weft-dns', 'forward.c', 'frame.c', 'main.c', 'server.c',
	dependencies: [dns_dep, io_dep],
	link_with: version_lib,
	link_args: '-Wl,--gc-sections',
	implicit_include_directories: false,
	install: true,
	install_dir: get_option('sbindir'))
