/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The HTTP of the page, for daemon/ctl.c: which file or document a browser asks for, whether it
 * may have it, and the answer with its headers.
 *
 * A website in the operator's browser reaches 127.0.0.1, too. If it points a name of its own there,
 * the Host header shows that name. If it uses the address, it cannot read the answer, but it could
 * keep the agent asking the cluster: Sec-Fetch-Site (W3C Fetch Metadata) gives it away.
 */
#include "base/arena.h"
#include "base/bytes.h"

struct page_file {
	const char *path, *type;
	struct bytes gzipped;
	uint32_t tag;
};

/* Made by agent/page/embed.py, and linked into weftd alone. The last one has no path. */
extern const struct page_file page_files[];

enum page_asked {
	PAGE_NOTHING, /* the path is not the page's */
	PAGE_FILE,
	PAGE_STATUS,
	PAGE_NODES,
	PAGE_EVENTS,
	/* Refusals */
	PAGE_FOREIGN, /* another host, or another website */
	PAGE_BAD_QUERY,
	PAGE_BUSY,
};

struct page_request {
	enum page_asked asked;
	const struct page_file *file; /* FILE */
	uint32_t first_row;           /* NODES */
	bool outline;                 /* NODES */
	bool has_tag;                 /* the request has If-None-Match */
	uint32_t tag;
};

/* `head` is the header of a GET or HEAD request. `loopback` is true for a client on this host. */
struct page_request page_http_decode(struct bytes head, bool loopback,
				     const struct page_file *files);
/* Builds the response in the arena. `json` is the content if a document was requested. `body` is
 * false for HEAD. */
struct bytes page_http_encode(const struct page_request *request, struct bytes json, bool body,
			      struct arena *arena);
