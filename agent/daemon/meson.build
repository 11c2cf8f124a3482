# SPDX-License-Identifier: Apache-2.0
# weftd itself: it passes events to the core, and carries out the core's actions.
daemon_sources = files(
	'capture.c',
	'cni_install.c',
	'confine.c',
	'conns.c',
	'conntrack.c',
	'ctl.c',
	'daemon.c',
	'dataplane.c',
	'deny_log.c',
	'ebpf.c',
	'events.c',
	'join.c',
	'main.c',
	'k8s_settings.c',
	'metrics.c',
	'names.c',
	'ports.c',
	'probes.c',
	'reload.c',
	'reset.c',
	'secret.c',
	'seeds.c',
	'snapshot.c',
	'start.c',
	'systemd.c',
	'wal.c',
	'watch.c',
)

# Both are empty in a release. The leak checker stops the threads from a process of its own, and a
# coverage build writes its counters when it ends.
confine_args = [
	'-DSANITIZER_CALLS="@0@"'.format(
		get_option('b_sanitize') == 'none' ? '' : ' clone ptrace prctl wait4 getppid'),
	'-DCOVERAGE_DIR="@0@"'.format(get_option('b_coverage') ? meson.project_build_root() : ''),
]
