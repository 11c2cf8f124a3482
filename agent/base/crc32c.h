/* SPDX-License-Identifier: Apache-2.0 */
/* CRC-32C (Castagnoli, as in iSCSI, RFC 3720 appendix B.4): detects damage by disks and incomplete
 * writes, but no deliberate changes. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Pass 0 with the first piece of data, and the previous result with each further piece. */
uint32_t crc32c(uint32_t crc, const void *data, size_t len);
