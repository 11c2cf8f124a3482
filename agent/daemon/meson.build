# SPDX-License-Identifier: Apache-2.0
# weftd itself: it passes events to the core, and carries out the core's actions.
daemon_sources = files(
	'access.c',
	'admission.c',
	'agent.c',
	'attempts.c',
	'capture.c',
	'claim.c',
	'cni_install.c',
	'confine.c',
	'conns.c',
	'conntrack.c',
	'ctl.c',
	'dataplane.c',
	'ebpf.c',
	'ebpf_check.c',
	'events.c',
	'filter.c',
	'flows.c',
	'host.c',
	'identity.c',
	'join.c',
	'k8s_range.c',
	'k8s_settings.c',
	'main.c',
	'metrics.c',
	'names.c',
	'ports.c',
	'probes.c',
	'querier.c',
	'reload.c',
	'reset.c',
	'save.c',
	'secret.c',
	'seeds.c',
	'setup.c',
	'snapshot.c',
	'standby.c',
	'systemd.c',
	'wal.c',
	'watch.c',
)

# Instrumented builds need exceptions to weftd's sandbox; a release has none. The leak checker needs
# extra system calls, because it stops our threads from a separate process. A coverage build needs
# to write its counters into the build directory when it exits.
confine_args = [
	'-DSANITIZER_CALLS="@0@"'.format(
		get_option('b_sanitize') == 'none' ? '' : ' clone ptrace prctl wait4 getppid'),
	'-DCOVERAGE_DIR="@0@"'.format(get_option('b_coverage') ? meson.project_build_root() : ''),
]
