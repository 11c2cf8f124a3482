/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Kubernetes JSON is processed in two steps. First, weft-kube uses this module to decode the API
 * server's responses and trim each object to what Weft needs. The agent then decodes the trimmed
 * namespaces, pods and policies with objects.h. This module also encodes the objects that weft-kube
 * writes.
 *
 * The decoders limit the size and number of objects, and skip unneeded fields without parsing them.
 * Otherwise anyone who can annotate a Node could stop updates across the cluster, using text that
 * Kubernetes accepts but our parser does not.
 *
 * If a required field cannot be decoded, the whole response is rejected, because omitting just that
 * object would make it appear to have been deleted.
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "weft/limits.h"

enum {
	KUBE_NAME_MAX = 253,   /* the maximum length of an object's name */
	KUBE_UID_MAX = 64,     /* the maximum length of a uid; Kubernetes uses 36 characters */
	KUBE_VERSION_MAX = 63, /* the maximum length of a resourceVersion (20 digits today) */
	KUBE_NEXT_MAX = 4095,  /* the maximum length of a pagination token */
	KUBE_TEXT_MAX = 255,   /* the maximum length of an error message */
	/* The maximum size of a response, or of one line of a watch. It must hold the largest
	 * possible object: Kubernetes stores up to 1.5 MiB per object in etcd, and JSON's escapes
	 * for control characters can make that six times as long. */
	KUBE_ANSWER_MAX = 16 << 20,
	/* The maximum length of the ledger's one-line summary, which is an annotation on its
	 * ConfigMap. */
	KUBE_HEAD_MAX = 1023,
	KUBE_LIST_MAX = 16384, /* the maximum number of objects of one resource type */
	KUBE_BRIEF_MAX = 2048,
	/* To estimate how much memory the agent will need for a decoded item, weft-kube counts this
	 * many bytes for each JSON object in it, and KUBE_MEMBER_WEIGHT for each member. */
	KUBE_OBJECT_WEIGHT = 80,
	KUBE_MEMBER_WEIGHT = 40,
	KUBE_ANNOTATION_MAX = 68, /* "weft/", and a name of up to 63 characters */
	KUBE_RANGE_SIZE = 19,
	KUBE_SERVICES_SIZE = 72,
};

/* The resource types that weft-kube watches, in the order in which their changes are sent to the
 * agent. */
enum k8s_resource {
	KUBE_NODES,
	KUBE_NAMESPACES,
	KUBE_CLUSTER_POLICIES,
	KUBE_POLICIES,
	KUBE_PODS,
	KUBE_RESOURCES,
};

extern const struct kube_names {
	const char *api, *kind, *path;
	const char *one, *many; /* singular and plural, for messages */
} kube_names[KUBE_RESOURCES];

struct k8s_item {
	char name[2 * KUBE_NAME_MAX + 2]; /* NAMESPACE/NAME for a policy and a pod */
	char uid[KUBE_UID_MAX + 1];
	char version[KUBE_VERSION_MAX + 1];
	bool ignored; /* true for a Node that cannot run Weft, or a hostNetwork pod */
	/* The object's JSON, trimmed to the fields that the agent needs and allocated in the arena;
	 * empty for a Node. `brief` is a substitute for when weft-kube's cache is full. It omits
	 * the rules, labels and ports if it would otherwise exceed KUBE_BRIEF_MAX bytes. */
	struct bytes json, brief;
	/* Only a Node has the members below. */
	struct k8s_host {
		/* The address that the kubelet uses as hostIP; length 0 if none. */
		uint8_t ip[16], ip_len;
		char pod_cidr[KUBE_RANGE_SIZE]; /* the Node's IPv4 pod CIDR, or "" if it has none */
		bool lacks_network;             /* its runtime has found no CNI configuration */
		/* An annotation of Weft's that is unknown or has an unusable value, or "". */
		char ignored[KUBE_ANNOTATION_MAX + 1];
	} host;
	/* The Node's first IPv4 InternalIP, or failing that its ExternalIP, or 0 if it has
	 * neither. */
	uint32_t address;
	uint8_t address6[16]; /* the IPv6 address, chosen in the same way, or all zeroes */
	struct bytes labels;  /* the Node's labels as JSON; points into the input */
	/* True if the Node has the label given by --leader-label, which makes it eligible to lead.
	 * kube/informer.c sets this after decoding. */
	bool control_plane;
	/* A checksum of the weft/leaders annotation, which lists the nodes that may lead, or 0 if
	 * it is absent. weft-kube uses it to tell whether the annotation needs updating. */
	uint32_t leaders_crc;
	bool advertised;   /* the weft/advertise annotation has overridden `address` */
	bool network_up;   /* the NetworkUnavailable condition is False */
	bool network_ours; /* Weft wrote the NetworkUnavailable condition */
};

/* One page of the API server's response to a request to list objects. */
struct k8s_page {
	char version[KUBE_VERSION_MAX + 1]; /* the list's resourceVersion; a watch starts there */
	char next[KUBE_NEXT_MAX + 1];       /* the "continue" token; empty on the last page */
	size_t n;
	struct k8s_item *items; /* an array of `n` objects, allocated in the arena */
};

/* An error response from the API server. */
struct k8s_status {
	unsigned code; /* the HTTP status code, or 0 if none was given */
	/* The server's description of the error, with unprintable characters replaced. */
	char reason[KUBE_TEXT_MAX + 1], message[KUBE_TEXT_MAX + 1];
	char name[KUBE_TEXT_MAX + 1]; /* the object that the error concerns, or empty */
};

enum k8s_event_type {
	KUBE_EVENT_THERE, /* an object was added or modified */
	KUBE_EVENT_DELETED,
	KUBE_EVENT_BOOKMARK, /* a progress marker, in which only item.version is set */
	KUBE_EVENT_ERROR,    /* the watch has failed, and `status` gives the reason */
};

struct k8s_event {
	enum k8s_event_type type;
	struct k8s_item item;
	struct k8s_status status;
};

#define KUBE_LEDGER "weft-ledger" /* the name of the ConfigMap that stores the ledger */
#define KUBE_LEASE  "weft-leader"

/* The contents of the ledger's ConfigMap (`head` and `value`) or the leader's Lease (`holder`).
 * Decoding fails only if the resourceVersion, `version`, is unusable. Any other missing or invalid
 * field is left empty, and it is up to the agent to detect the damage. */
struct k8s_stored {
	char version[KUBE_VERSION_MAX + 1];
	char head[KUBE_HEAD_MAX + 1];
	struct bytes value;
	char holder[KUBE_NAME_MAX + 1];
};

/* The result of a TokenReview. All fields are empty unless the token is valid for the audience
 * "weft". */
struct k8s_review {
	char user[KUBE_TEXT_MAX + 1];
	char node[KUBE_NAME_MAX + 1], node_uid[KUBE_UID_MAX + 1];
};

/* The cluster's key file: the content of the Secret. */
struct k8s_secret {
	size_t len;
	uint8_t data[WEFT_SECRET_FILE_MAX];
};

bool k8s_node_has_label(const struct k8s_item *node, const char *key);

/* Each decoder returns 0 on success. Otherwise it returns -EBADMSG, describes the invalid field in
 * `err`, and leaves *ret undefined. Failed allocations are not handled, so the arena must have no
 * size limit. */
int k8s_page_decode(enum k8s_resource resource, struct bytes json, struct arena *arena,
		    struct k8s_page *ret, struct err *err);
int k8s_node_decode(struct bytes json, struct k8s_item *ret, struct err *err);
/* Decodes one line of a watch response, with or without its newline. */
int k8s_event_decode(enum k8s_resource resource, struct bytes line, struct arena *arena,
		     struct k8s_event *ret, struct err *err);
/* Decodes the ledger's ConfigMap or the leader's Lease. ret->value is allocated in the arena. */
int k8s_stored_decode(struct bytes json, struct arena *arena, struct k8s_stored *ret,
		      struct err *err);
int k8s_review_decode(struct bytes json, struct k8s_review *ret, struct err *err);
/* Extracts the cluster's key file from its Secret, and fails if the file is empty. `err` never
 * quotes the input, which would reveal the keys. */
int k8s_secret_decode(struct bytes json, struct k8s_secret *ret, struct err *err);
int k8s_status_decode(struct bytes json, struct k8s_status *ret, struct err *err);

/* Builds the deny-all policy that replaces a namespace's policies when they exceed weft-kube's
 * memory budget. It isolates all pods in the namespace, so it allows nothing that the real policies
 * would deny. The namespace is taken from `name`, which has the form NAMESPACE/NAME. */
void k8s_closing_policy(const char *name, struct arena *arena, struct k8s_item *ret);

/* These encode the ledger's ConfigMap and the leader's Lease. `replaces` is the resourceVersion to
 * replace, or empty to create the object. `now` is an RFC 3339 time with microseconds. */
const char *k8s_ledger_encode(const char *namespace, const char *replaces, const char *head,
			      struct bytes value, struct arena *arena);
const char *k8s_lease_encode(const char *namespace, const char *replaces, const char *holder,
			     const char *now, struct arena *arena);
const char *k8s_review_encode(const char *jwt, struct arena *arena);
/* Encodes the Secret that holds the cluster's keys. It is not marked immutable, because operators
 * edit it to rotate keys. */
const char *k8s_secret_encode(const char *namespace, const char *name,
			      const struct k8s_secret *secret, struct arena *arena);

/* Formats a Unix time according to RFC 3339, and returns `buf`. */
const char *k8s_time_encode(int64_t wall_s, char buf[static 32]);
/* Encodes an Event called `name` about the Node identified by `node` and `uid`. */
const char *k8s_notice_encode(const char *name, const char *node, const char *uid,
			      const char *reason, const char *text, const char *now,
			      struct arena *arena);

/* These encode patches for a Node's status. k8s_network_encode() sets the NetworkUnavailable
 * condition to False if `up`, and otherwise to True, as of `now` (RFC 3339).
 * k8s_network_gone_encode() removes that condition if Weft wrote it, and the weft/leaders
 * annotation. The API server rejects the removal if the Node has changed since `node` was read. */
#define KUBE_PATCH_TYPE "application/strategic-merge-patch+json"
const char *k8s_network_encode(bool up, const char *now, struct arena *arena);
const char *k8s_network_gone_encode(const struct k8s_item *node, struct arena *arena);
/* Encodes a patch that sets a Node's weft/leaders annotation, the list of nodes that may lead. */
const char *k8s_leaders_encode(const char *names, struct arena *arena);

/*
 * k8s_cut() trims a namespace, policy or pod to the fields that network policy needs (policy.md 4).
 * The fields are copied without parsing, and are validated later by the agent. An object that is
 * still too large loses its rules and labels, and is marked "weftShortened" to tell the agent that
 * it is incomplete. A shortened NetworkPolicy, for example, isolates its pods and allows nothing.
 */

/* The JSON text of an object's top-level fields. A missing field is empty. */
struct k8s_parts {
	struct bytes metadata, spec, status;
};

/* Stores the trimmed object in ret->json, and a smaller substitute for a full cache in ret->brief.
 * Sets ret->ignored for a hostNetwork pod. The JSON is allocated in the arena, which must be
 * unlimited because failed allocations are not handled. */
void k8s_cut(enum k8s_resource resource, const struct k8s_parts *parts, struct arena *arena,
	     struct k8s_item *ret);

/* Extracts the pod range from the weft/head annotation on the ledger's ConfigMap. The result is
 * empty if there is none. */
void k8s_range_decode(struct bytes json, char ret[static KUBE_RANGE_SIZE]);
/* Extracts the Service address ranges from a Kubernetes ServiceCIDR object, as a comma-separated
 * list. The result is empty if the object has no spec.cidrs. */
void k8s_services_decode(struct bytes json, char ret[static KUBE_SERVICES_SIZE]);
/* Returns the port that the API server advertises in its APIVersions object, or 0. */
uint16_t k8s_api_port_decode(struct bytes json);
