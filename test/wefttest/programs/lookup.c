/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the first address that the C library finds for a name, or why it finds none. */
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv)
{
	char text[NI_MAXHOST];
	struct addrinfo *found;
	int error = getaddrinfo(argv[argc - 1], NULL, NULL, &found);

	if (!error)
		error = getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof(text), NULL, 0,
				    NI_NUMERICHOST);
	return puts(error ? gai_strerror(error) : text) < 0;
}
