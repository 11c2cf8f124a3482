/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/bandwidth.h"

/* cJSON reads numbers as doubles. From here on, several integers give the same one. */
#define INEXACT 0x1p53

/* Kubernetes has no bursts, so runtimes send a large number: kubelet 2^31-1, containerd 2^32-1,
 * CRI-O eight times that. Taken literally, it would let 512 MiB pass at any rate. */
#define BURST_UNLIMITED INT32_MAX

enum { RATE_MIN = 8 }; /* the kernel counts bytes */

/* An absent number is 0. */
static bool take_bits(const cJSON *bandwidth, const char *key, bool is_burst, uint64_t *ret,
		      struct cni_problem *problem)
{
	const cJSON *number = json_member_in_any_case(bandwidth, key);
	double value = number ? number->valuedouble : 0;

	if (number && !cJSON_IsNumber(number))
		return cni_fail(problem, CNI_BAD_JSON, "write it without quotes and unit",
				"bandwidth.%s is not a number", key);
	if (is_burst && value >= BURST_UNLIMITED)
		value = 0;
	if (value < 0 || value >= INEXACT || (double)(uint64_t)value != value)
		return cni_fail(problem, CNI_BAD_CONFIG,
				"give a whole number from 0 to 9007199254740991",
				"bandwidth.%s is out of range: %g", key, value);
	*ret = (uint64_t)value;
	return true;
}

static bool take_limit(const cJSON *bandwidth, const char *rate, const char *burst,
		       struct rate_limit *ret, struct cni_problem *problem)
{
	if (!take_bits(bandwidth, rate, false, &ret->bits_per_s, problem) ||
	    !take_bits(bandwidth, burst, true, &ret->burst_bits, problem))
		return false;
	if (ret->bits_per_s == 0 && ret->burst_bits > 0)
		return cni_fail(problem, CNI_BAD_CONFIG, "give a rate, or remove the burst",
				"bandwidth has %s without %s", burst, rate);
	if (ret->bits_per_s > 0 && ret->bits_per_s < RATE_MIN)
		return cni_fail(problem, CNI_BAD_CONFIG,
				"give at least 8 bits per second, or 0 for no limit",
				"bandwidth.%s is less than a byte per second", rate);
	return true;
}

/* Some versions of the reference plugin have these lists. */
static bool check_subnets(const cJSON *bandwidth, const char *key, struct cni_problem *problem)
{
	return cJSON_GetArraySize(json_member_in_any_case(bandwidth, key)) == 0 ||
	       cni_fail(problem, CNI_UNSUPPORTED_FIELD,
			"remove it: weft limits all traffic of a pod",
			"bandwidth.%s cannot be served", key);
}

bool cni_rates_decode(const cJSON *config, struct pod_extras *ret, struct cni_problem *ret_problem)
{
	const cJSON *bandwidth =
		json_member_in_any_case(json_member(config, "runtimeConfig"), "bandwidth");

	if (bandwidth && !cJSON_IsObject(bandwidth))
		return cni_fail(ret_problem, CNI_BAD_JSON,
				"give an object with ingressRate or egressRate",
				"runtimeConfig.bandwidth is not an object");
	return check_subnets(bandwidth, "shapedSubnets", ret_problem) &&
	       check_subnets(bandwidth, "unshapedSubnets", ret_problem) &&
	       take_limit(bandwidth, "ingressRate", "ingressBurst", &ret->ingress, ret_problem) &&
	       take_limit(bandwidth, "egressRate", "egressBurst", &ret->egress, ret_problem);
}
