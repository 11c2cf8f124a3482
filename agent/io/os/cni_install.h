/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Installs two files on the host for the container runtime: our CNI plugin and our network
 * configuration. Both are replaced by renaming, so the runtime never sees a partial file. They stay
 * when the agent stops, because the runtime still needs them to delete pods.
 */
#include <stdbool.h>

#include "base/bytes.h"
#include "base/err.h"

#define CNI_CONF_NAME "10-weft.conflist"

enum { CNI_NAME_MAX = 255 };

/* Copies the program at `from` to `bin_dir`/`name`. Returns 1 if it was copied, or 0 if it was
 * already up to date. */
int cni_install_program(const char *from, const char *bin_dir, const char *name, struct err *err);
/* Returns true if the plugin is installed in bin_dir. With `in_container`, any symbolic link
 * counts, because its target may be visible only on the host. k3s and MicroK8s install plugins as
 * such links. */
bool cni_install_has_plugin(const char *bin_dir, const char *name, bool in_container);
/* Writes the network configuration to `conf_dir`/`name`. Returns 1 if it was written, or 0 if it
 * was already up to date. */
int cni_install_configure(const char *conf_dir, const char *name, struct bytes text,
			  struct err *err);
/* Reads a file. The caller frees the result, which is empty if the file cannot be read. */
struct bytes cni_install_read(const char *dir, const char *name);
/* Returns true if the file contains `word`. */
bool cni_install_mentions(const char *dir, const char *name, const char *word);
/* Returns true if another CNI configuration sorts before `name`, so that the runtime would use it
 * instead. A file that delegates to Weft does not count, such as one written by Multus or Istio. */
bool cni_install_is_shadowed(const char *conf_dir, const char *name,
			     char ret[static CNI_NAME_MAX + 1]);
