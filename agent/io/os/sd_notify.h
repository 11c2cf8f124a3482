/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Words to the service manager that started us, systemd or one that speaks its protocol
 * (sd_notify(3)). By hand: libsystemd would bring its compression libraries along.
 */
#include <stdint.h>

#include "base/err.h"

enum { NOTIFY_STATUS_MAX = 400 }; /* the rest is cut */

/* `socket` is what NOTIFY_SOCKET says; NULL: nobody waits for a word. `state` is like "READY=1", or
 * empty. `status` is a sentence for `systemctl status`, or NULL; it may come from outside. */
int notify_send(const char *socket, const char *state, const char *status, struct err *err);
/* For words that are repeated: they are lost if the manager is too busy to take them. */
void notify_offer(const char *socket, const char *state, const char *status);

/* From the texts of WATCHDOG_USEC and WATCHDOG_PID, which may be NULL. 0: no watchdog for us. */
uint64_t notify_watchdog_ms(const char *usec, const char *pid, int own_pid);
