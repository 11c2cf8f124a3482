/* SPDX-License-Identifier: Apache-2.0 */
/* Names of network namespaces as people type them: a path, or a name of `ip netns`. */
#pragma once

/* The path that `word` means: /run/netns/WORD, or if it has a slash the word itself, with links
 * resolved where possible. For free(). */
char *place_path(const char *word);

/* The default container id of an attached namespace: "plain-" and its name, or its inode if it has
 * no name (/proc/4711/ns/net). NULL: it has neither, as it no longer exists. For free(). */
char *place_id(const char *path);
