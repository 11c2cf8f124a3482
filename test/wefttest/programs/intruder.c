/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into weftd by test_confined.py. At SIGUSR1 the thread that gets it tries what an
 * intruder would, and logs "intruder: NAME RESULT". SIGUSR2 sends weft-helper random requests.
 * With OLD_KERNEL set, Landlock and seccomp fail as on a kernel without them.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void report(const char *name, long result)
{
	dprintf(2, "intruder: %s %s\n", name, result < 0 ? strerrorname_np(errno) : "done");
}

static long try_fork(void)
{
	long child = syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0);

	if (child == 0)
		_exit(0);
	return child;
}

/*
 * The next three functions watch weftd. They learn its socket to weft-helper, and hold a lock from
 * each of its requests until the reply, so that the intruder gets the replies to its own requests.
 */
static int helper_socket = -1;
static pthread_mutex_t helper_lock = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;

int socketpair(int domain, int type, int protocol, int ends[2])
{
	int result = (int)syscall(SYS_socketpair, domain, type, protocol, ends);

	if (result == 0 && (type & ~SOCK_CLOEXEC) == SOCK_SEQPACKET)
		helper_socket = ends[0];
	return result;
}

ssize_t send(int fd, const void *data, size_t len, int flags)
{
	if (fd == helper_socket)
		pthread_mutex_lock(&helper_lock);
	return sendto(fd, data, len, flags, NULL, 0);
}

ssize_t recvmsg(int fd, struct msghdr *message, int flags)
{
	ssize_t len = syscall(SYS_recvmsg, fd, message, flags);

	if (fd == helper_socket && (len >= 0 || errno != EINTR))
		pthread_mutex_unlock(&helper_lock);
	return len;
}

static int ask_helper(uint32_t verb, uint32_t sum)
{
	int result = -EPIPE;

	send(helper_socket, (uint32_t[]){ verb, sum }, 8, MSG_NOSIGNAL);
	recv(helper_socket, &result, sizeof(result), 0);
	pthread_mutex_unlock(&helper_lock);
	errno = -result;
	return result;
}

static void try_walls(int number)
{
	report("write-program", open("/var/lib/cni/weft", O_WRONLY));
	report("write-conflist", open("/var/lib/cni/99-evil.conflist", O_CREAT, 0600));
	report("write-settings", open("/var/lib/weftd.conf", O_WRONLY));
	report("write-secret", open("/var/lib/own-secret", O_WRONLY));
	report("read-shadow", open("/etc/shadow", O_RDONLY));
	report("write-public", open("/tmp/public", O_WRONLY));
	report("read-public", open("/tmp/public", O_RDONLY));
	report("write-own", open("/var/lib/weft/own", O_WRONLY | O_CREAT, 0600));
	report("chmod-settings", chmod("/var/lib/weftd.conf", 0644));
	report("raw-socket", socket(AF_INET, SOCK_RAW, 1));
	report("helper-shadow", ask_helper(0, (uint32_t)atol(getenv("SHADOW_SUM"))));
	report("helper-secret", ask_helper(0, (uint32_t)atol(getenv("SECRET_SUM"))));
	report("execve", execl("/nowhere", "sh", NULL)); /* weft-tidy: it must fail */
	report("execveat", syscall(SYS_execveat, -1, "", 0, 0, 0));
	report("fork", try_fork());
	report("setuid", syscall(SYS_setuid, 0));
	report("dumpable", prctl(PR_GET_DUMPABLE));
	report("unshare", unshare(0));
	report("kill", kill(1, 0));
	report("io_uring", syscall(SYS_io_uring_setup, 1, (char[120]){ 0 }));
	report("bpf", syscall(SYS_bpf, 0, 0, 0));
	report("terminal", ioctl(2, TIOCSTI, "x"));
	report("uevent", socket(AF_NETLINK, SOCK_RAW, NETLINK_KOBJECT_UEVENT));
	report("symlink", symlink("/etc/shadow", "/run/weft/soft"));
	report("link", link("/run/weft/boot", "/run/weft/hard"));
	report("fifo", mkfifo("/run/weft/fifo", 0600));
	report("end", number);
}

static void fuzz_helper(int number)
{
	for (int i = 0; i < 2000; i++)
		ask_helper((uint32_t)(i % 2 ? random() : random() % 10), (uint32_t)random());
	report("end", number);
}

static void refuse_call(unsigned call, unsigned argument, unsigned mask)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, call, 0, 4),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args)),
		BPF_STMT(BPF_ALU | BPF_AND, mask),
		BPF_JUMP(BPF_JMP | BPF_JEQ, argument, 0, 1),
		BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){ 7, code });
}

__attribute__((constructor)) static void break_in(void)
{
	signal(SIGUSR1, try_walls);
	signal(SIGUSR2, fuzz_helper);
	if (!getenv("OLD_KERNEL"))
		return;
	refuse_call(SYS_landlock_create_ruleset, 0, 0);
	refuse_call(SYS_seccomp, 0, 0);
	refuse_call(SYS_prctl, PR_SET_SECCOMP, ~0u);
}
