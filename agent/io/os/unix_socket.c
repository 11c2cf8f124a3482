/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/unix_socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"
#include "io/os/sockaddr.h"
#include "io/os/unix_server.h"

enum { BACKLOG = 512 };

/* Removes a socket that an earlier agent left; any other file is not ours. */
static int clear_way(const char *path, struct err *err)
{
	struct stat stat;

	if (lstat(path, &stat) < 0)
		return errno == ENOENT ? 0 : err_set(err, errno, "check '%s'", path);
	if (!S_ISSOCK(stat.st_mode))
		return err_set(err, EEXIST, "create the socket '%s': another file is there", path);
	return unlink(path) < 0 ? err_set(err, errno, "remove '%s'", path) : 0;
}

/* Set the mode before bind() creates the file, so that other users can never connect. The group
 * follows: its members find a closed socket for a moment, and other users never find an open
 * one. */
static int bind_path(int fd, const struct local_place *place, struct err *err)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int result = clear_way(place->path, err);

	if (result < 0)
		return result;
	memcpy(address.sun_path, place->path, strlen(place->path) + 1);
	if (fchmod(fd, 0600) < 0 ||
	    bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0)
		return err_set(err, errno, "create the socket '%s'", place->path);
	if (!place->group)
		return 0;
	if (chown(place->path, (uid_t)-1, place->group) < 0)
		return err_set(err, errno,
			       "give the socket '%s' to group %u, which weftd must be in",
			       place->path, place->group);
	if (chmod(place->path, 0660) < 0)
		return err_set(err, errno, "open the socket '%s' to group %u", place->path,
			       place->group);
	return 0;
}

static int bind_http(int fd, const struct endpoint *at, struct err *err)
{
	struct sockaddr_storage address;
	socklen_t len = at->ip_len == 16 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
	char text[TEXT_ENDPOINT_MAX];
	int on = 1;

	sockaddr_of_endpoint(at, &address);
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, (const struct sockaddr *)&address, len) == 0)
		return 0;
	text_endpoint(text, at->ip, at->ip_len, at->port);
	return err_set(err, errno, "listen for HTTP at %s", text);
}

int local_socket_listen(const struct local_place *place, struct err *err)
{
	int family = place->path ? AF_UNIX : place->http.ip_len == 16 ? AF_INET6 : AF_INET;
	int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int result;

	if (fd < 0)
		return err_set(err, errno, "create a socket");
	result = place->path ? bind_path(fd, place, err) : bind_http(fd, &place->http, err);
	if (result == 0 && listen(fd, BACKLOG) < 0)
		result = err_set(err, errno, "listen");
	if (result == 0)
		return fd;
	close(fd);
	return result;
}
