# SPDX-License-Identifier: Apache-2.0
if get_option('mutants')
	mutants_dep = declare_dependency(
		include_directories: include_directories('.'),
		dependencies: [inspect_dep, wire_dep, core_dep])
	subdir_done()
endif

# The files of the core that have mutants are compiled a second time. Whole archives are linked
# before all others, so a test gets these, and the other files from the ordinary core.
with_mutants = run_command('grep', '-lE', '\\b(GUARD|RULE|STEP|MUTANT)[(]', core_sources,
	check: true)
core_mutants = static_library('core_mutants', with_mutants.stdout().strip().split('\n'),
	mutant_source,
	include_directories: include_directories('../../rooms/core'),
	dependencies: [base_dep, proto_local, sodium],
	c_args: '-DWEFT_MUTANTS',
	build_by_default: false,
	implicit_include_directories: false)
mutants_dep = declare_dependency(
	link_whole: core_mutants,
	include_directories: include_directories('.'),
	dependencies: [inspect_dep, wire_dep, core_dep])
