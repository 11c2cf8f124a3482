/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The loop of weft-etcd. Each call of the agent is one transaction (wire/k8s/etcd.h). It goes to
 * the member that answered last. If that one fails or is slow, it also goes to the next, and the
 * first answer counts. A write may so arrive twice; the second finds the revision of the first.
 */
#include "base/url_list.h"
#include "kube/request.h"

/* The context's namespace is the cluster's name. Only a signal ends this: nothing needs saving. */
_Noreturn void etcd_serve(const struct context *context, const struct url_list *members,
			  const char *socket);
